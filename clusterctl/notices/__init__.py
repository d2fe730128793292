"""The process that sends notifications; the agent runs it while the specs have a Notifier.

Begin with `service`, which watches the events. `outbox` sends them for one Notifier. `routing`
selects the events, and `delivery` decides which server sends them and when. `notice` defines the
message, and `channels` has one file for each channel. `identify` controls the chassis lights.

This package may import `reconciler` and the rest of `clusterctl`. No command imports it.
"""
