"""The process that sends notifications; the agent runs it while the specs have a Notifier.

Begin with `service`, which follows the events. `outbox` sends them for one Notifier, by the pure
rules of `routing` (which events) and `delivery` (who sends what, and when). `notice` is what is
sent, and `channels` has one file for each way. `identify` keeps the chassis lights. This folder may
import `reconciler` and the rest of `clusterctl`; no command imports it.
"""
