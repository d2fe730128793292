case: With the proof `expired` a group follows when the watchdog of its owner must have ended 
  it.
scene:
- server: [n2, levels: 0]
- physical: n2
- group: [web, {proofs: [released, fenced, expired], onStoreLoss: stop}]
- own: [n2, {on_store_loss: stop, dead_man_s: 5, watchdog_s: 5}]
- silence: [n2, since: 60]
- challenge: n2
- no_session: n2
decides: |
  group web is starting: n2 is unreachable; its watchdog will stop it within 20 s; n2 has no fence device
  does: open the session to the fence device of n2
