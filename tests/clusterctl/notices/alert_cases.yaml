rule_files: [../../../packaging/monitoring/alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - {series: 'clusterctl_agent_up{server="n1"}', values: 1x20}
      - {series: 'clusterctl_group_phase{group="down", phase="online"}', values: 0x20}
      - {series: 'clusterctl_group_wanted{group="down"}', values: 1x20}
      - {series: 'clusterctl_group_phase{group="stopped", phase="online"}', values: 0x20}
      - {series: 'clusterctl_group_wanted{group="stopped"}', values: 0x20}
      - {series: 'clusterctl_group_epoch{group="restless"}', values: 1+1x20}
      - {series: 'clusterctl_instance_healthy{group="db", server="n2"}', values: 0x20}
      - {series: 'clusterctl_server_online{server="dead"}', values: 0x20}
      - {series: 'clusterctl_server_online{server="drained"}', values: 0x20}
      - {series: 'clusterctl_server_drained{server="drained"}', values: 1x20}
      - {series: 'clusterctl_heartbeat_up{server="n1", peer="dead", path="a"}', values: 0x20}
      - {series: 'clusterctl_heartbeat_up{server="n1", peer="n2", path="a"}', values: 0x20}
      - {series: 'clusterctl_heartbeat_up{server="n1", peer="n2", path="b"}', values: 1x20}
      - {series: 'clusterctl_store_readable{server="n1"}', values: 0x20}
      - {series: 'clusterctl_store_readable{server="n2"}', values: 1x20}
      - {series: 'clusterctl_store_size_bytes{member="n1"}', values: 60x20}
      - {series: 'clusterctl_store_quota_bytes{member="n1"}', values: 100x20}
    promql_expr_test:
      - expr: &firing sum by (alertname, group, server) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="ClusterctlGroupDown", group="down"}', value: 1}
          - {labels: '{alertname="ClusterctlGroupFlapping", group="restless"}', value: 1}
          - {labels: '{alertname="ClusterctlInstanceDown", group="db", server="n2"}', value: 1}
          - {labels: '{alertname="ClusterctlServerDown", server="dead"}', value: 1}
          - {labels: '{alertname="ClusterctlHeartbeatPathDown", server="n1"}', value: 1}
          - {labels: '{alertname="ClusterctlStoreFilling"}', value: 1}
      - expr: *firing
        eval_time: 2h
        exp_samples:
          - {labels: '{alertname="ClusterctlClusterSilent"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'clusterctl_agent_up{cluster="lives", server="n1"}', values: 1x60}
      - {series: 'clusterctl_agent_up{cluster="lives", server="n2"}', values: 1x5}
      - {series: 'clusterctl_agent_up{cluster="dies", server="n1"}', values: 1x5}
      - {series: 'clusterctl_monitor_warning{cluster="lives", monitor="full"}', values: 1x60}
      - {series: 'clusterctl_monitor_warning{cluster="lives", monitor="well"}', values: 0x60}
    promql_expr_test:
      - expr: sum by (alertname, cluster, monitor) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="ClusterctlClusterSilent", cluster="dies"}', value: 1}
          - {labels: '{alertname="ClusterctlMonitorWarns", cluster="lives", monitor="full"}', value: 1}
