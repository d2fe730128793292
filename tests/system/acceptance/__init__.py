"""Acceptance tests: real workloads on real labs, judged by a client outside the product."""
