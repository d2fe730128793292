"""The pages that edit the specs in a browser (docs/guides/console-configure.md).

Begin with `draft.py`, which keeps the changes that an operator has saved but not applied. `form.py`
builds forms from the JSON Schema, and `writing.py` writes their values into the YAML. `routes.py`
lists the pages. These modules may import the rest of `clusterctl` except its commands and the
wizard.
"""
