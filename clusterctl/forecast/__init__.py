"""Predicts the effects of faults on a cluster (docs/guides/forecasts.md).

Begin with `scenario.py`: the faults, and what they hit. `model.py` plays them with the agents' own
`decide`, and `outcome.py` reads the result off the model; both are pure. `rehearsal.py` plays them
in a lab, on the specs that `stand_ins.py` makes; `in_lab.py` holds the programs that run there.
These modules may import the rest of `clusterctl` except its commands.
"""
