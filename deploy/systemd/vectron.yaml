# /etc/vectron/vectron.yaml. The keys are the flags of `vectron serve --help`.
# By default, this runs a single node on loopback.
log-level: info

# For a cluster on a trusted network, uncomment these and set `advertise` on each host.
# insecure: true
# http-listen: 0.0.0.0:6333
# grpc-listen: 0.0.0.0:6334
# internal-listen: 0.0.0.0:6335
# advertise: db1.example:6335
# peers: [db1.example:6335, db2.example:6335, db3.example:6335]
# shutdown-delay-seconds: 10
