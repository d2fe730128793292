"""Compares what an OCF agent is told by Pacemaker and by clusterctl."""
