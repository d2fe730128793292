case: Two groups of a fenced server go to different servers, because both are planned together.
scene:
- clear_groups: []
- group: [app, failover: {mode: dynamic}]
- group: [web, failover: {mode: dynamic}]
- own: [n3, app]
- own: [n3, web]
- silence: n3
- fenced: n3
decides: |
  group app: given to n1 at epoch 2, proof fenced: n3 was fenced
    may n1: preference 1; runs 0 other groups
    may n2: preference 2; runs 0 other groups
    no  n3: fenced
  group web: given to n2 at epoch 2, proof fenced: n3 was fenced
    may n2: preference 2; runs 0 other groups
    may n1: preference 1; runs 1 other group
    no  n3: fenced
