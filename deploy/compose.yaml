# Three nodes on one host: docker compose -f deploy/compose.yaml up --wait
# For development: the nodes use neither TLS nor API keys, so ports are published on loopback only.
name: vectron

x-node: &node
  image: ${VECTRON_IMAGE:-localhost/vectron:2.1.0}
  command:
    - serve
    - --data-dir=/var/lib/vectron
    - --insecure
    - --default-replication-factor=3
    - --internal-listen=0.0.0.0:6335
    - --peers=node-1:6335,node-2:6335,node-3:6335
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  stop_grace_period: 60s
  healthcheck:
    test: [CMD, /usr/bin/vectron, admin, ready, --timeout=2]
    interval: 5s
    start_period: 5m

services:
  node-1:
    <<: *node
    environment: {VECTRON_ADVERTISE: "node-1:6335"}
    ports: ["127.0.0.1:6333:6333", "127.0.0.1:6334:6334"]
    volumes: ["node-1:/var/lib/vectron"]
  node-2:
    <<: *node
    environment: {VECTRON_ADVERTISE: "node-2:6335"}
    ports: ["127.0.0.1:6343:6333", "127.0.0.1:6344:6334"]
    volumes: ["node-2:/var/lib/vectron"]
  node-3:
    <<: *node
    environment: {VECTRON_ADVERTISE: "node-3:6335"}
    ports: ["127.0.0.1:6353:6333", "127.0.0.1:6354:6334"]
    volumes: ["node-3:/var/lib/vectron"]

volumes:
  node-1:
  node-2:
  node-3:
