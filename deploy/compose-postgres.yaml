# Three disposable nodes whose log is in PostgreSQL, on one machine. Only the database keeps data. In a checkout:
#   mkdir -m 700 deploy/secrets && npx glyn-node keygen deploy/secrets/swarm.key && chmod 644 deploy/secrets/swarm.key
#   export POSTGRES_PASSWORD="$(openssl rand -hex 16)"
#   GLYN_NEW_CLUSTER="$(date -u +%FT%TZ)" docker compose -f deploy/compose-postgres.yaml up --build --wait
#   docker compose -f deploy/compose-postgres.yaml exec node glyn-node status
# Keep that password, because the database's volume remembers it. This server has no standby and no backup, so in production, point
# GLYN_STORE to one that has both. See docs/operate/stores.md.
name: glyn-postgres

services:
  node:
    image: glyn-node
    build:
      context: ..
      dockerfile: deploy/Dockerfile
    deploy: { replicas: 3 }
    # A node that was removed for its silence exits, and rejoins when it is restarted.
    restart: unless-stopped
    stop_grace_period: 20s
    depends_on:
      postgres: { condition: service_healthy }
    secrets: [swarm.key]
    environment:
      GLYN_TOPIC: bank_events
      GLYN_SECRET_FILE: /run/secrets/swarm.key
      # Only the first start sets GLYN_NEW_CLUSTER, so a database without its volume cannot start a second history.
      GLYN_JOIN_ONLY: "true"
      GLYN_NEW_CLUSTER:
      # This server has no certificate, and only these containers reach it. For another one, remove sslmode.
      GLYN_STORE: postgres://bank@postgres/bank?sslmode=disable
      PGPASSWORD: ${POSTGRES_PASSWORD:?set it as the first lines of this file say}
    # This mounts only your code. The cache in /data needs no named volume.
    volumes: ["../config:/app/config:ro"]

  postgres:
    image: postgres:15
    restart: unless-stopped
    environment:
      POSTGRES_USER: bank
      POSTGRES_DB: bank
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?set it as the first lines of this file say}
    healthcheck:
      # While the image creates the database, it listens only on a Unix socket.
      test: [CMD, pg_isready, --host=127.0.0.1, --username=bank]
      interval: 2s
      retries: 30
    volumes: ["postgres:/var/lib/postgresql/data"]

volumes:
  postgres: {}

secrets:
  swarm.key:
    # The containers' user can read the mounted file. Its folder keeps the other accounts of this machine out.
    file: ./secrets/swarm.key
