# Three nodes on one machine, with TLS and API keys. docs/operating/deploy.md has the commands.
name: sealane

x-node: &node
  image: sealane
  pull_policy: never
  command: [serve]
  restart: unless-stopped
  stop_grace_period: 60s
  mem_limit: 1g

x-settings: &settings
  SEALANE_DATA_DIR: /var/lib/sealane/data
  SEALANE_INITIAL_CLUSTER: n1=n1:7452,n2=n2:7452,n3=n3:7452
  SEALANE_GRPC_ADDR: ":7450"
  SEALANE_HTTP_ADDR: ":7451"
  SEALANE_PEER_ADDR: ":7452"
  SEALANE_TLS_CERT: /etc/sealane/node.pem
  SEALANE_TLS_KEY: /etc/sealane/node.key
  SEALANE_TLS_CA: /etc/sealane/ca.pem
  SEALANE_AUTH_CONFIG: /etc/sealane/auth.yaml
  SEALANE_CLUSTER_KEY: /etc/sealane/cluster.keys
  # Receivers in other containers have private addresses. Only the namespace default may reach them, and no customer.
  # These rules leave out loopback and the metadata services of clouds: see docs/operating/egress.md.
  SEALANE_ALLOW_DESTINATIONS: "default=0.0.0.0/0,default=::/0"
  # Backups and the log archive, so that losing this machine loses seconds: see docs/operating/backup.md.
  # SEALANE_BACKUP_TO: s3://acme-backups/sealane
  # AWS_REGION: eu-west-1
  # AWS_ACCESS_KEY_ID: ${AWS_ACCESS_KEY_ID}
  # AWS_SECRET_ACCESS_KEY: ${AWS_SECRET_ACCESS_KEY}

services:
  # Run once, before the nodes: it builds the image and makes the credentials.
  setup:
    profiles: [setup]
    image: sealane
    pull_policy: build
    build: {context: .., dockerfile: deploy/Dockerfile}
    command: [certs, dev, /etc/sealane, "--host=n1,n2,n3"]
    volumes: ["credentials:/etc/sealane"]
  n1:
    <<: *node
    environment:
      <<: *settings
      SEALANE_NODE_ID: n1
      SEALANE_ADVERTISE_PEER_ADDR: n1:7452
      SEALANE_ADVERTISE_GRPC_ADDR: localhost:7510
      SEALANE_ADVERTISE_HTTP_ADDR: localhost:7511
    ports: ["127.0.0.1:7510:7450", "127.0.0.1:7511:7451"]
    volumes: ["n1:/var/lib/sealane", "credentials:/etc/sealane:ro"]
  n2:
    <<: *node
    environment:
      <<: *settings
      SEALANE_NODE_ID: n2
      SEALANE_ADVERTISE_PEER_ADDR: n2:7452
      SEALANE_ADVERTISE_GRPC_ADDR: localhost:7520
      SEALANE_ADVERTISE_HTTP_ADDR: localhost:7521
    ports: ["127.0.0.1:7520:7450", "127.0.0.1:7521:7451"]
    volumes: ["n2:/var/lib/sealane", "credentials:/etc/sealane:ro"]
  n3:
    <<: *node
    environment:
      <<: *settings
      SEALANE_NODE_ID: n3
      SEALANE_ADVERTISE_PEER_ADDR: n3:7452
      SEALANE_ADVERTISE_GRPC_ADDR: localhost:7530
      SEALANE_ADVERTISE_HTTP_ADDR: localhost:7531
    ports: ["127.0.0.1:7530:7450", "127.0.0.1:7531:7451"]
    volumes: ["n3:/var/lib/sealane", "credentials:/etc/sealane:ro"]

volumes:
  credentials:
  n1:
  n2:
  n3:
