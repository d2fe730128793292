"""Changes the specs in a browser (docs/guides/console-configure.md).

Begin with `draft.py`: the changes that an operator has saved but not applied. `form.py` makes forms
out of the JSON Schema, and `writing.py` puts what was typed into the YAML. `routes.py` lists the
pages. These modules may import the rest of `clusterctl` except its commands and the wizard.
"""
