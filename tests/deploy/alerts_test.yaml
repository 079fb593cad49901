rule_files: [../../deploy/helm/vectron/alerts.yaml]
tests:
  - name: a leader change and client errors raise no alert
    interval: 1m
    input_series:
      - {series: 'vectron_placement_leader{job="vectron",instance="a"}', values: 1x9 0x10}
      - {series: 'vectron_placement_leader{job="vectron",instance="b"}', values: 0x9 1x10}
      - {series: 'vectron_gateway_requests_total{job="vectron",reason="INVALID_ARGUMENT"}', values: 0+9x20}
      # While placement has a leader, its view overrides that of a partitioned node.
      - {series: 'vectron_raft_shards_without_leader{job="vectron",instance="c"}', values: 1x20}
    promql_expr_test:
      - {expr: "count_over_time(ALERTS[20m])", eval_time: 20m, exp_samples: []}
  - name: an outage raises alerts
    interval: 1m
    input_series:
      - {series: 'vectron_placement_leader{job="vectron"}', values: 0x20}
      - {series: 'vectron_placement_shards_without_leader{job="vectron"}', values: 0x20}
      - {series: 'vectron_raft_shards_without_leader{job="vectron"}', values: 2x20}
      - {series: 'vectron_raft_replicas_unreachable{job="vectron"}', values: 4x20}
      - {series: 'vectron_raft_replica_lag_seconds{job="vectron"}', values: 0+60x20}
      - {series: 'vectron_ready{job="vectron"}', values: 0x20}
      - {series: 'vectron_gateway_requests_total{job="vectron",reason="OK"}', values: 0+90x20}
      - {series: 'vectron_gateway_requests_total{job="vectron",reason="UNAVAILABLE"}', values: 0+9x20}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="VectronNoPlacementLeader"}', value: 1}
          - {labels: '{alertname="VectronNodeNotReady"}', value: 1}
          - {labels: '{alertname="VectronRequestsFailing"}', value: 1}
          - {labels: '{alertname="VectronShardWithoutLeader"}', value: 1}
          - {labels: '{alertname="VectronReplicasMissing"}', value: 1}
          - {labels: '{alertname="VectronReplicaLagging"}', value: 1}
  - name: low recall raises an alert if there are enough samples
    interval: 1m
    input_series:
      - {series: 'vectron_recall_samples_total{job="vectron",collection="low"}', values: 0+10x80}
      - {series: 'vectron_recall_expected_hits_total{job="vectron",collection="low"}', values: 0+100x80}
      - {series: 'vectron_recall_found_hits_total{job="vectron",collection="low"}', values: 0+80x80}
      - {series: 'vectron_recall_samples_total{job="vectron",collection="good"}', values: 0+10x80}
      - {series: 'vectron_recall_expected_hits_total{job="vectron",collection="good"}', values: 0+100x80}
      - {series: 'vectron_recall_found_hits_total{job="vectron",collection="good"}', values: 0+97x80}
      - {series: 'vectron_recall_samples_total{job="vectron",collection="rare"}', values: 0+0.1x80}
      - {series: 'vectron_recall_expected_hits_total{job="vectron",collection="rare"}', values: 0+1x80}
      - {series: 'vectron_recall_found_hits_total{job="vectron",collection="rare"}', values: 0+0.5x80}
    promql_expr_test:
      - expr: count by (collection) (ALERTS{alertname="VectronRecallLow",alertstate="firing"})
        eval_time: 80m
        exp_samples: [{labels: '{collection="low"}', value: 1}]
  - name: only expiring or unusable certificates raise alerts
    interval: 1m
    input_series:
      - {series: 'vectron_placement_leader{job="vectron"}', values: 1x20}
      # The test's clock starts at 0, so these expire after 13 and 15 days.
      - {series: 'vectron_tls_certificate_expiry_timestamp_seconds{job="vectron",certificate="node"}', values: 1123200x20}
      - {series: 'vectron_tls_certificate_expiry_timestamp_seconds{job="vectron",certificate="client"}', values: 1296000x20}
      - {series: 'vectron_tls_reload_failed{job="vectron",certificate="node"}', values: 0x18 1 0}
      - {series: 'vectron_tls_reload_failed{job="vectron",certificate="client"}', values: 1x20}
    promql_expr_test:
      - expr: count by (alertname, certificate) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="VectronCertificateExpiring",certificate="node"}', value: 1}
          - {labels: '{alertname="VectronCertificateNotReloaded",certificate="client"}', value: 1}
  - name: an old backup raises an alert unless another target or node has a newer one
    interval: 5m
    input_series:
      - {series: 'vectron_placement_leader{job="vectron"}', values: 1x360}
      - {series: 'vectron_backup_last_success_timestamp_seconds{job="vectron",namespace="old"}', values: 0x360}
      - {series: 'vectron_backup_last_success_timestamp_seconds{job="vectron",namespace="new",target="a"}', values: 0x360}
      - {series: 'vectron_backup_last_success_timestamp_seconds{job="vectron",namespace="new",target="b"}', values: 86400x360}
      - {series: 'vectron_backup_last_success_timestamp_seconds{job="vectron",namespace="new",target="c"}', values: 31536000x360}
      - {series: 'vectron_backup_last_success_timestamp_seconds{job="vectron",namespace="future"}', values: 31536000x360}
      - {series: 'vectron_backup_jobs_total{job="vectron",namespace="new",kind="verify",result="failed"}', values: 0x355 1x4}
    promql_expr_test:
      - expr: count by (alertname, namespace) (ALERTS{alertstate="firing",alertname=~"VectronBackup.*"})
        eval_time: 30h
        exp_samples:
          - {labels: '{alertname="VectronBackupTooOld",namespace="old"}', value: 1}
          - {labels: '{alertname="VectronBackupTooOld",namespace="future"}', value: 1}
          - {labels: '{alertname="VectronBackupFailed",namespace="new"}', value: 1}
