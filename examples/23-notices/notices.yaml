# A script gets every warning and error. docs/guides/notifications.md has mail, chat, SNMP, syslog and lamps.
apiVersion: clusterctl/v1
kind: Notifier
metadata: {name: logbook}
spec:
  script:
    text: |
      #!/bin/sh
      # All servers of a lab share /srv. The whole notice is on the standard input, as JSON.
      printf '%s\n' "$NOTICE_TITLE" >> /srv/notices.log
---
apiVersion: clusterctl/v1
kind: Notifier
metadata: {name: rack}
spec:
  identify: true # the chassis light of a dead server is on
---
apiVersion: clusterctl/v1
kind: Monitor
metadata: {name: web-outside}
spec:
  type: external # fails when somebody posts a failure
  target: group/web
  recovery: {restarts: 0, failovers: 1}
