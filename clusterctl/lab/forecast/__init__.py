"""Runs a copy of a cluster's specs in a lab, for `clusterctl rehearse`."""
