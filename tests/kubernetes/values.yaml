# Small enough for a two-core node.
combined: &stateful
  storage: {size: 2Gi}
  resources: &resources
    requests: {cpu: 100m, memory: 128Mi}
placement: *stateful
worker: *stateful
gateway:
  resources: *resources
