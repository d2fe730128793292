case: An operator holds the agent of a server; its group runs on, and nobody takes it.
scene:
- own: n2
- operation: [hold, server/n2, for_s: 600]
decides: |
  run/holds/n2 is written
  operation hold server/n2 is running
