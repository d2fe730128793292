"""What the resource type `config-sync` and `clusterctl config` share.

Begin with `manifest`: what one version of the files is. `archive` keeps versions in the store,
`merge` decides between a version and local changes, and `single_keys` reads and changes keys inside
a file's text. Nothing here touches a file: that is
`adapters.linux.config_files`. This folder may import `specs`, `decide` and `ports.store`.
"""
