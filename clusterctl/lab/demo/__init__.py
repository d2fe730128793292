"""The guided demos, which inject faults into a lab while a client measures each outage."""
