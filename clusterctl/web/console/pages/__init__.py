"""The pages for watching and operating clusters; begin with `cluster`.

A page only arranges what `clusterctl.views` and the functions of the commands return.
"""
