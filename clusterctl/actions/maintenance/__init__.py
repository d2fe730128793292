"""The code shared by the commands `pause`, `resume`, `update`, `server` and `cluster shutdown`.

These commands store a record, and then watch the agents carry it out. So a command may be
interrupted at any time. These modules import views and the rules of `reconciler.decide`, never a
command. Begin with `records`.
"""
