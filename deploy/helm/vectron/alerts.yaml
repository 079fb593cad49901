# Prometheus alert rules for a scrape job named "vectron". The chart narrows them to its release.
groups:
  - name: vectron
    rules:
      - alert: VectronNodeDown
        expr: up{job="vectron"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped."
      - alert: VectronNodeNotReady
        expr: vectron_ready{job="vectron"} == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready; /readyz gives the reason."
      - alert: VectronNoPlacementLeader
        expr: absent(vectron_placement_leader{job="vectron"} == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Placement has no leader, so nothing is repaired and collections cannot change."
      - alert: VectronShardWithoutLeader
        expr: max by (namespace, job) (vectron_placement_shards_without_leader{job="vectron"}) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} shards accept no writes."
      - alert: VectronReplicasMissing
        expr: max by (namespace, job) (vectron_placement_replicas_missing{job="vectron"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} replicas are missing; see vectron admin status."
      - alert: VectronReplicaLagging
        expr: max by (namespace, job) (vectron_placement_replica_lag_seconds{job="vectron"}) > 30
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A replica is {{ $value }} s behind its leader."
      - alert: VectronReplicaFailed
        expr: vectron_worker_shards_failed{job="vectron"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has replicas that cannot serve."
      - alert: VectronCorruptFile
        expr: increase(vectron_scrub_failures_total{job="vectron"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} found a corrupt file."
      - alert: VectronDiskAlmostFull
        expr: vectron_disk_free_bytes{job="vectron"} < 2^30
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has less than 1 GiB of free disk space."
      - alert: VectronMemoryFull
        expr: vectron_memory_pressure{job="vectron"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is near its memory limit and rejects new data."
      - alert: VectronRequestsFailing
        expr: |
          sum by (namespace, job) (rate(vectron_gateway_requests_total{job="vectron",
            reason=~"UNAVAILABLE|DEADLINE_EXCEEDED|OUTCOME_UNKNOWN|OVERLOADED|INTERNAL|CORRUPTION|.*_FULL"}[5m]))
          / sum by (namespace, job) (rate(vectron_gateway_requests_total{job="vectron"}[5m])) > 0.01
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of requests fail with server errors."
