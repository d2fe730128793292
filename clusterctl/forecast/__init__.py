"""Predicts the effects of faults on a cluster (docs/guides/forecasts.md).

Begin with `scenario.py`, which describes the cluster and the faults. `model.py` simulates the
faults with the agents' own `decide`, and `outcome.py` extracts the result; both are pure.
`rehearsal.py` injects the faults in a lab, using specs from `stand_ins.py` and the programs in
`in_lab.py`. These modules may import the rest of `clusterctl` except its commands.
"""
