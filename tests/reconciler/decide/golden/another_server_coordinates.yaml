case: 'This server does not coordinate: the silent owner is the business of another one.'
scene:
- lead: n3
- own: n2
- silence: n2
decides: |
  nothing
