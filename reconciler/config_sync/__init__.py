"""Code that the resource type `config-sync` and the command `clusterctl config` share.

Begin with `manifest`, which describes one version of the files. `archive` keeps versions in the
store. `merge` decides between a stored version and local changes. `single_keys` reads and changes
keys inside a file's text.

Files are read and written by `adapters.linux.config_files`, never here. This folder may import
`specs`, `decide` and `ports.store`.
"""
