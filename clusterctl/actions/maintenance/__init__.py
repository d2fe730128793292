"""What `pause`, `resume`, `update`, `server` and `cluster shutdown` share.

They store a record, and watch what the agents make of it. Nothing here decides, so a command may be
interrupted at any time. These modules import views and the rules of `reconciler.decide`, never a
command. Begin with `records`.
"""
