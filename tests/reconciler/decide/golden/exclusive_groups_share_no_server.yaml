case: Two groups that must never share a server, and only one other server is left.
scene:
- clear_groups: []
- group: [app, exclusion: require]
- group: [web, exclusion: require]
- own: [n1, app]
- own: [n3, web]
- silence: n3
- fenced: n3
decides: |
  group web: given to n2 at epoch 2, proof fenced: n3 was fenced
    may n2: preference 2
    no  n3: fenced
    no  n1: reserved for group app (exclusion)
  here: run group app at epoch 1 ()
