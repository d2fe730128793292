"""Names the types that an agent can only read if its session lists a feature."""

SERVICES = "service-types"

NEEDED_BY = dict.fromkeys(
    ("virtual-ip", "virtual-name", "nas-mount", "cifs-share", "print-spool", "config-sync"),
    SERVICES,
)
