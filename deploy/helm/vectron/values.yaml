# combined: identical pods that have all roles.
# separate: placement drivers, workers and stateless gateways that scale independently.
# Cannot be changed after installation.
topology: combined

image:
  repository: localhost/vectron
  tag: ""  # the chart's appVersion by default
  pullPolicy: IfNotPresent
  pullSecrets: []

# Flags of `vectron serve` for all pods, e.g. {log-level: debug, cors-origin: [https://app.example]}.
settings: {}

# Each of the four components also accepts settings, podAnnotations, nodeSelector, tolerations,
# affinity, priorityClassName and topologySpreadConstraints (by default over zones and hosts), and
# those with storage accept storage.className.
# Lower `replicas` with `helm upgrade`, which drains first, and never with `kubectl scale`.
combined:
  replicas: 3
  storage: {size: 20Gi}
  resources:
    requests: {cpu: 500m, memory: 2Gi}
    limits: {memory: 2Gi}

# The next three apply only to the separate topology.
placement:
  replicas: 3
  storage: {size: 5Gi}
  resources:
    requests: {cpu: 100m, memory: 512Mi}
    limits: {memory: 512Mi}

worker:
  replicas: 3
  storage: {size: 20Gi}
  resources:
    requests: {cpu: 500m, memory: 2Gi}
    limits: {memory: 2Gi}

gateway:
  replicas: 2  # the minimum, with autoscaling
  autoscaling: {enabled: false, maxReplicas: 10, targetCPUUtilization: 70}
  resources:
    requests: {cpu: 250m, memory: 1Gi}
    limits: {memory: 1Gi}

# Vectron has no authentication: do not expose the Service to an untrusted network.
service:
  type: ClusterIP
  annotations: {}

# How long a terminating pod keeps serving while proxies and load balancers drop it.
shutdownDelaySeconds: 5
terminationGracePeriodSeconds: 120

podSecurityContext:
  runAsNonRoot: true
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

podDisruptionBudget:
  enabled: true

# Admits only this release's pods to the internal port.
networkPolicy:
  enabled: true
  clients: []  # NetworkPolicyPeers that may use the client ports; empty admits everyone

# Both need the Prometheus Operator.
monitoring:
  serviceMonitor: {enabled: false, interval: 15s}
  prometheusRule: {enabled: false}
  labels: {}
