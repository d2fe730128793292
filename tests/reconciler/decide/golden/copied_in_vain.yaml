case: The server that got the copy died, so the group is released and boots anew elsewhere.
scene:
- resource: [mail, live: true]
- own: [n1, {releasing: true, migrates_to: n3}]
- local: [web, offline, migrated_to: n3]
- dropped: {web: 1}
- silence: n3
decides: |
  group web: epoch 1 is released: released
  server n3 is asked through the store whether it lives
  does: open the session to the fence device of n3
  here: release group web at epoch 1 (released)
