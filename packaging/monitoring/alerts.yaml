# Alert rules for Prometheus. They expect the job to be called "clusterctl".
groups:
  - name: clusterctl
    rules:
      - alert: ClusterctlGroupDown
        expr: max by (cluster, group) (clusterctl_group_phase{phase="online"}) == 0
          and max by (cluster, group) (clusterctl_group_wanted) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Group {{ $labels.group }} should run and does not."
          next: "clusterctl why group/{{ $labels.group }}"
      - alert: ClusterctlGroupBlocked
        expr: max by (cluster, group) (clusterctl_group_phase{phase=~"blocked|failed"}) == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Group {{ $labels.group }} is blocked or has failed."
          next: "clusterctl why group/{{ $labels.group }}"
      - alert: ClusterctlInstanceDown
        expr: max by (cluster, group, server) (clusterctl_instance_healthy) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The instance of group {{ $labels.group }} on {{ $labels.server }} does not run."
          next: "clusterctl why group/{{ $labels.group }}"
      - alert: ClusterctlGroupFlapping
        expr: max by (cluster, group) (changes(clusterctl_group_epoch[1h])) > 3
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.group }} moved or restarted more than 3 times in an hour."
          next: "clusterctl events --group {{ $labels.group }}"
      - alert: ClusterctlStoreDown
        expr: max by (cluster) (clusterctl_store_readable) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "No server can read the store, so nothing can fail over."
          next: "systemctl status clusterctl-etcd"
      - alert: ClusterctlStoreMemberDown
        expr: max by (cluster, member) (clusterctl_store_member_up) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The store's member on {{ $labels.member }} does not answer."
          next: "clusterctl doctor"
      - alert: ClusterctlStoreFilling
        expr: max by (cluster) (clusterctl_store_size_bytes / clusterctl_store_quota_bytes) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The store is more than half full. When it is full, nothing can fail over."
          next: "clusterctl store repair --anyway"
      - alert: ClusterctlAgentDown
        expr: up{job="clusterctl"} == 0 or clusterctl_agent_up == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The agent at {{ $labels.instance }} does not answer."
          next: "systemctl status clusterctl-agent"
      - alert: ClusterctlClusterSilent
        expr: (count by (cluster) (last_over_time(clusterctl_agent_up[1d]))
          unless count by (cluster) (clusterctl_agent_up))
          or on () absent(clusterctl_agent_up)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No server of cluster {{ $labels.cluster }} answers."
          next: "clusterctl status"
      - alert: ClusterctlServerDown
        expr: max by (cluster, server) (clusterctl_server_online) == 0
          unless max by (cluster, server) (clusterctl_server_drained) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Server {{ $labels.server }} is not online."
          next: "clusterctl describe server/{{ $labels.server }}"
      - alert: ClusterctlServerUnhealthy
        expr: clusterctl_server_healthy == 0
        labels: {severity: warning}
        annotations:
          summary: "Server {{ $labels.server }} is unhealthy."
          next: "clusterctl get monitors -o wide"
      - alert: ClusterctlFencingBroken
        expr: min by (cluster, server) (clusterctl_server_fencing_ok) == 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "Server {{ $labels.server }} cannot be fenced, so its groups cannot fail over."
          next: "clusterctl fence test {{ $labels.server }}"
      - alert: ClusterctlHeartbeatPathDown
        expr: clusterctl_heartbeat_up == 0 and on (cluster, server, peer) clusterctl_heartbeat_up == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.server }} does not hear {{ $labels.peer }} on {{ $labels.path }}."
          next: "clusterctl describe server/{{ $labels.server }}"
      - alert: ClusterctlMonitorFaulty
        expr: clusterctl_monitor_healthy == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Monitor {{ $labels.monitor }} fails on {{ $labels.server }}."
          next: "clusterctl describe monitor/{{ $labels.monitor }}"
      - alert: ClusterctlMonitorWarns
        expr: clusterctl_monitor_warning == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Monitor {{ $labels.monitor }} warns or cannot probe on {{ $labels.server }}."
          next: "clusterctl describe monitor/{{ $labels.monitor }}"
      - alert: ClusterctlMirrorAlone
        expr: clusterctl_mirror_connected == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Only {{ $labels.server }} has the newest data of {{ $labels.resource }}."
          next: "clusterctl mirror status {{ $labels.resource }}"
      - alert: ClusterctlCertificateExpires
        expr: clusterctl_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: "Certificate {{ $labels.certificate }} of {{ $labels.server }} expires within 30 days."
          next: "clusterctl cert renew"
      - alert: ClusterctlNotifierDown
        expr: min by (cluster, notifier) (clusterctl_notifier_up) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Notifier {{ $labels.notifier }} cannot send."
          next: "clusterctl notify test {{ $labels.notifier }}"
