"""The files of `config-sync` resources on this server (`ports.config_files.ConfigFiles`).

Begin with `files`, which runs `reading` and `writing` in threads. Both work through descriptors of
directories, and follow no symbolic link below a selected path: its folders often belong to the user
of a service. This folder may import `ports` and `config_sync`.
"""
