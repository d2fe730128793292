apiVersion: clusterctl/v1
kind: Monitor
metadata: {name: health}
spec:
  type: server-health
  target: server
  timing: always
  # On real servers leave out all that follows. Those of a lab share this machine's disk, memory
  # and clock; only /tmp is their own.
  interval: 2s
  timeout: 5s
  fileSystems: [/tmp]
  minFree: 1MiB
  checks: {time: ignore, memoryPressure: ignore}
