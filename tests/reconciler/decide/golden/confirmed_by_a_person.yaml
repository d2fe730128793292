case: Somebody says that the machine is off. Before it counts, the network is asked for its 
  addresses.
scene:
- server: [n2, levels: 0]
- resource: [web-ip, address: 10.0.0.50]
- own: n2
- silence: n2
- no_session: n2
- challenge: n2
- operation: [confirm-fence, server/n2, boot_id: n2-boot-1]
decides: |
  group web is blocked: n2 owns the group and is not proven stopped; n2 has no fence device (next: clusterctl fence confirm n2)
  does: open the session to the fence device of n2
  does: ask the network for 10.0.0.50
