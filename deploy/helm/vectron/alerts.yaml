# Prometheus alert rules for a scrape job named "vectron". The chart replaces the job selector
# with one for its release. Each `runbook` annotation is a path in the Vectron repository.
groups:
  - name: vectron
    rules:
      - alert: VectronNodeDown
        expr: up{job="vectron"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
          runbook: docs/operations/runbooks/01-node-down.md
      - alert: VectronNodeNotReady
        expr: vectron_ready{job="vectron"} == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready. GET /readyz returns the reason."
          runbook: docs/operations/runbooks/15-node-does-not-start.md
      - alert: VectronNoPlacementLeader
        expr: absent(vectron_placement_leader{job="vectron"} == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The placement group has no leader. Re-replication and metadata changes are blocked."
          runbook: docs/operations/runbooks/07-placement-lost-quorum.md
      # Without a placement leader, the next three alerts fall back to the nodes' own views.
      - alert: VectronShardWithoutLeader
        expr: |
          max by (namespace, job) (vectron_placement_shards_without_leader{job="vectron"}) > 0
          or (max by (namespace, job) (vectron_raft_shards_without_leader{job="vectron"}) > 0
            unless on (namespace, job) vectron_placement_leader{job="vectron"} == 1)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} shards have no leader and cannot serve writes or linearizable reads."
          runbook: docs/operations/runbooks/06-shard-lost-quorum.md
      - alert: VectronReplicasMissing
        expr: |
          max by (namespace, job) (vectron_placement_replicas_missing{job="vectron"}) > 0
          or (max by (namespace, job) (vectron_raft_replicas_unreachable{job="vectron"}) > 0
            unless on (namespace, job) vectron_placement_leader{job="vectron"} == 1)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} shard replicas are missing or unreachable."
          runbook: docs/operations/runbooks/01-node-down.md
      - alert: VectronReplicaLagging
        expr: |
          max by (namespace, job) (vectron_placement_replica_lag_seconds{job="vectron"}) > 30
          or (max by (namespace, job) (vectron_raft_replica_lag_seconds{job="vectron"}) > 30
            unless on (namespace, job) vectron_placement_leader{job="vectron"} == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A replica is {{ $value | humanizeDuration }} behind its leader."
          runbook: docs/operations/runbooks/11-replica-lag.md
      - alert: VectronReplicaFailed
        expr: vectron_worker_shards_failed{job="vectron"} + vectron_placement_member_failed{job="vectron"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has failed replicas."
          runbook: docs/operations/runbooks/08-corruption.md
      - alert: VectronReplicasDiffer
        expr: vectron_placement_shards_diverged{job="vectron"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The replicas of {{ $value }} shards differ, and no majority agrees."
          runbook: docs/operations/runbooks/08-corruption.md
      - alert: VectronCorruptFile
        expr: increase(vectron_scrub_failures_total{job="vectron"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} found a corrupt or unreadable file."
          runbook: docs/operations/runbooks/08-corruption.md
      - alert: VectronDiskFailing
        expr: vectron_disk_failing{job="vectron"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has I/O errors and takes no new replicas. Replace its disk."
          runbook: docs/operations/runbooks/08-corruption.md
      - alert: VectronFilesQuarantined
        expr: vectron_quarantine_entries{job="vectron"} > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has replaced damaged files. Check its disk, and empty its quarantine."
          runbook: docs/operations/runbooks/08-corruption.md
      - alert: VectronDiskAlmostFull
        expr: vectron_disk_free_bytes{job="vectron"} < 2^30
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has less than 1 GiB of free disk space."
          runbook: docs/operations/runbooks/09-disk-full.md
      - alert: VectronMemoryFull
        expr: vectron_memory_pressure{job="vectron"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is near its memory limit and rejects writes that add data."
          runbook: docs/operations/runbooks/10-memory-limit.md
      - alert: VectronRequestsFailing
        expr: |
          sum by (namespace, job) (rate(vectron_gateway_requests_total{job="vectron",
            reason=~"UNAVAILABLE|DEADLINE_EXCEEDED|OUTCOME_UNKNOWN|OVERLOADED|INTERNAL|CORRUPTION|.*_FULL"}[5m]))
          / sum by (namespace, job) (rate(vectron_gateway_requests_total{job="vectron"}[5m])) > 0.01
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of requests fail with server errors."
          runbook: docs/operations/runbooks/16-requests-failing.md
      - alert: VectronRecallLow
        expr: |
          sum by (namespace, job, collection) (increase(vectron_recall_found_hits_total{job="vectron"}[1h]))
          / sum by (namespace, job, collection) (increase(vectron_recall_expected_hits_total{job="vectron"}[1h])) < 0.9
          and sum by (namespace, job, collection) (increase(vectron_recall_samples_total{job="vectron"}[1h])) >= 30
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Searches in {{ $labels.collection }} find only {{ $value | humanizePercentage }} of the nearest points."
          runbook: docs/operations/runbooks/18-recall-low.md
      - alert: VectronCertificateExpiring
        expr: vectron_tls_certificate_expiry_timestamp_seconds{job="vectron"} - time() < 14 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires within 14 days."
          runbook: docs/operations/runbooks/17-certificate-expiry.md
      - alert: VectronCertificateNotReloaded
        expr: vectron_tls_reload_failed{job="vectron"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use its changed {{ $labels.certificate }} certificate files."
          runbook: docs/operations/runbooks/17-certificate-expiry.md
      # 26 hours suit a daily schedule. The chart replaces them with backup.maxAgeHours. A time in
      # the future comes from a wrong clock, and says nothing about the backup's age.
      - alert: VectronBackupTooOld
        expr: |
          min by (namespace, job) (abs(time() - vectron_backup_last_success_timestamp_seconds{job="vectron"}))
          > 26 * 3600
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The cluster has no recent complete backup."
          runbook: docs/operations/runbooks/13-backup-and-restore.md
      - alert: VectronBackupFailed
        expr: increase(vectron_backup_jobs_total{job="vectron",kind=~"create|verify",result="failed"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "A job to {{ $labels.kind }} a backup failed on {{ $labels.instance }}."
          runbook: docs/operations/runbooks/13-backup-and-restore.md
      - alert: VectronStandbyLagging
        expr: max by (namespace, job) (vectron_standby_lag_seconds{job="vectron"}) > 300
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The standby lacks more than five minutes of its primary's writes."
          runbook: docs/operations/runbooks/19-region-lost.md
