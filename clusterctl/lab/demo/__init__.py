"""The guided demos: a lab, a client that notices each outage, and the steps to show."""
