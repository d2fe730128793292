case: 'A group was removed from the specs while it runs: it is stopped first.'
scene:
- clear_groups: []
- own: n2
decides: |
  group web: n2 is asked to stop and release it: 
