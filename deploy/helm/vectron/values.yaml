# See docs/operations/deployment.md in the Vectron repository.

# combined: one StatefulSet whose pods have all roles.
# separate: placement driver nodes, workers and stateless gateways, each scaled independently.
# The topology cannot be changed after installation.
topology: combined

image:
  repository: localhost/vectron
  tag: ""  # defaults to the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: []

# Flags of `vectron serve` for all pods, e.g. {log-level: debug, cors-origin: [https://app.example]}.
settings: {}

# Added to the container and the pod of every server, e.g. for the key of an embedding provider or a
# volume for backups. The entries have the format of the Kubernetes fields.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []

# The account of the server pods. It has no permissions, and its token is not mounted.
serviceAccount:
  create: true
  name: ""  # defaults to the name of the Service, or to `default` without `create`
  annotations: {}  # e.g. eks.amazonaws.com/role-arn, for a role that may write backups

# The components `combined`, `placement`, `worker` and `gateway` also accept settings,
# podAnnotations, nodeSelector, tolerations, affinity, priorityClassName and
# topologySpreadConstraints. By default, pods are spread across zones and hosts. Components with
# storage also accept storage.className.
# Scale down with `helm upgrade`, which drains pods before they stop. `kubectl scale` does not.
combined:
  replicas: 3
  storage: {size: 20Gi}
  resources:
    requests: {cpu: 500m, memory: 2Gi}
    limits: {memory: 2Gi}

# `placement`, `worker` and `gateway` apply only to the separate topology.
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
  replicas: 2  # the minimum if autoscaling is enabled
  autoscaling: {enabled: false, maxReplicas: 10, targetCPUUtilization: 70}
  resources:
    requests: {cpu: 250m, memory: 1Gi}
    limits: {memory: 1Gi}

# See docs/operations/security.md. The chart generates each Secret that is not named here, and keeps
# it across upgrades. `helm template` and Argo CD would regenerate the Secrets each time, so set all
# three `existingSecret` values when you use them.
security:
  enabled: true  # false turns off TLS and authentication on every port
  apiKey:
    existingSecret: ""  # has api-key and, for the ServiceMonitor, read-only-api-key
  tls:  # for REST and gRPC
    existingSecret: ""  # has tls.crt, tls.key and ca.crt
    serverName: ""  # a name in the certificate; defaults to SERVICE.NAMESPACE.svc
    extraNames: []  # further DNS names for a generated certificate
    terminatedByProxy: false  # serve plaintext to an ingress or a service mesh
  nodeTls:  # for traffic between pods
    existingSecret: ""  # has tls.crt (for the name node.vectron.internal), tls.key and ca.crt

service:
  type: ClusterIP
  annotations: {}

# An Ingress for each protocol that has a `host`. They are separate because controllers choose the
# protocol by annotation. The chart sets it for ingress-nginx.
ingress:
  className: ""
  rest: {host: "", tlsSecret: "", annotations: {}}  # also serves the console
  grpc: {host: "", tlsSecret: "", annotations: {}}

# How long a terminating pod keeps serving, so that load balancers have time to remove it.
shutdownDelaySeconds: 5
terminationGracePeriodSeconds: 120

podSecurityContext:
  runAsNonRoot: true
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

podDisruptionBudget:
  enabled: true

# Restricts the internal port to this release's pods.
networkPolicy:
  enabled: true
  clients: []  # NetworkPolicyPeers that may use the client ports; empty allows all

# Backups to S3-compatible storage. See docs/operations/backup.md.
backup:
  url: ""  # becomes the target `default`, e.g. s3://bucket/prefix?region=eu-west-1
  existingSecret: ""  # has the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; omit it to use a role
  existingKeySecret: ""  # encrypts the backups; its entry `key` is the key file
  schedule: ""  # for a CronJob, e.g. "0 2 * * *"
  keep: 7  # how many scheduled backups to retain; 0 retains all
  collections: []  # empty means all
  withApiKeys: false  # include the named API keys (hashed)
  maxAgeHours: 26  # the alert VectronBackupTooOld fires if the newest backup is older

# The ServiceMonitor and the PrometheusRule require the Prometheus Operator.
monitoring:
  serviceMonitor: {enabled: false, interval: 15s}
  prometheusRule: {enabled: false}
  dashboard: {enabled: false}  # a ConfigMap that Grafana's dashboard sidecar loads
  labels: {}  # added to these three resources
