case: All that ran was copied to n3 and ended here, so the owner gives the group to n3 itself.
scene:
- resource: [mail, live: true]
- own: [n1, {releasing: true, migrates_to: n3}]
- local: [web, offline, migrated_to: n3]
- dropped: {web: 1}
decides: |
  group web: given to n3 at epoch 2, proof released, where it was copied to: 
    may n3: the group was live-migrated there
  here: release group web at epoch 1 (released)
