"""The specs of a cluster whose names and addresses are not those of a lab."""


def spec(kind: str, name: str, body: str) -> str:
    return (
        f"---\napiVersion: clusterctl/v1\nkind: {kind}\nmetadata: {{name: {name}}}\nspec: {body}\n"
    )


def server(name: str, number: int) -> str:
    addresses = f"{{back: 198.51.100.{number}, front: 192.0.2.{number}}}"
    bmc = f"{{type: ipmi, address: 127.0.9.{number}, user: a, passwordFrom: {{file: /etc/own}}}}"
    body = f"addresses: {addresses}, fencing: {{levels: [{bmc}]}}, watchdog: {{timeout: 1s}}"
    return spec("Server", name, f"{{{body}}}")


def site(rules: str = "", more: str = "") -> str:
    """Return three servers and the group `shop`, with these rules."""
    networks = "[{name: back, cidr: 198.51.100.0/24}, {name: front, cidr: 192.0.2.0/24}]"
    program = "type: application, command: [/opt/own], startedWhen: {port: 8443}"
    return "".join(
        (
            spec("Cluster", "site", f"{{networks: {networks}}}"),
            *(server(name, number) for number, name in enumerate(("alpha", "beta", "gamma"), 1)),
            spec("Group", "shop", f"{{servers: [alpha, gamma], {rules}}}"),
            spec("Resource", "ip", "{group: shop, type: floating-ip, address: 192.0.2.80/24}"),
            spec("Resource", "app", f"{{group: shop, {program}}}"),
            more,
        )
    )


PING = spec(
    "Monitor",
    "gateway",
    "{type: ping, target: group/shop, addresses: [192.0.2.254], interval: 1s, timeout: 1s,"
    " recovery: {restarts: 0, failovers: 1}}",
)
