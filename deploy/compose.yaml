# Three nodes that form one cluster, on one machine. In a checkout:
#   mkdir -m 700 deploy/secrets && npx glyn-node keygen deploy/secrets/swarm.key && chmod 644 deploy/secrets/swarm.key
#   GLYN_NEW_CLUSTER="$(date -u +%FT%TZ)" docker compose -f deploy/compose.yaml up --build --wait
#   docker compose -f deploy/compose.yaml exec node-1 glyn-node status
x-node: &node
  image: glyn-node
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  # Unlike on-failure, this also starts the nodes after a reboot.
  restart: unless-stopped
  stop_grace_period: 20s
  secrets: [swarm.key]
  networks:
    mesh:
      # All nodes share this DNS name, and find each other through it.
      aliases: [nodes]

x-settings: &settings
  GLYN_TOPIC: bank_events
  GLYN_SECRET_FILE: /run/secrets/swarm.key
  GLYN_BOOTSTRAP: nodes:4001
  GLYN_EXPECT: 3
  # Only the first start sets GLYN_NEW_CLUSTER, so nodes without their volumes cannot start a second history.
  GLYN_JOIN_ONLY: "true"
  GLYN_NEW_CLUSTER:

services:
  node-1:
    <<: *node
    environment: { <<: *settings, GLYN_NAME: node-1 }
    volumes: ["node-1:/data", "../config:/app/config:ro"]
  node-2:
    <<: *node
    environment: { <<: *settings, GLYN_NAME: node-2 }
    volumes: ["node-2:/data", "../config:/app/config:ro"]
  node-3:
    <<: *node
    environment: { <<: *settings, GLYN_NAME: node-3 }
    volumes: ["node-3:/data", "../config:/app/config:ro"]

networks:
  mesh: {}

volumes:
  node-1: {}
  node-2: {}
  node-3: {}

secrets:
  swarm.key:
    # The containers' user can read the mounted file. Its folder keeps the other accounts of this machine out.
    file: ./secrets/swarm.key
