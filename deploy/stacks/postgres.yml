# PostgreSQL, with a job that creates its tables. It stays with its data; see docs/how-to/keep-data.md.
#
#   covey network create backend
#   head -c 24 /dev/urandom | base64 | covey secret create db-password -
#   covey stack deploy -c deploy/stacks/postgres.yml pg
#
# Services on the network `backend` reach it as `db`. The image is the public one, so the nodes need the internet.
services:
  db:
    image: postgres:17
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/db-password}
    secrets: [db-password]
    networks: [backend]
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck:
      test: pg_isready -h 127.0.0.1 -U postgres  # by TCP: while it initialises, a server listens on the socket only
      interval: 10s
      start_period: 5m  # recovery after a crash may take long
      start_interval: 500ms
    stop_signal: SIGINT  # a clean shutdown; after SIGTERM it would wait for all clients to leave
    stop_grace_period: 1m
    deploy:
      restart_policy: {delay: 1s}

  migrate:
    image: postgres:17
    command:
      - sh
      - -c
      - >-
        PGPASSWORD=$$(cat /run/secrets/db-password) psql -h db -U postgres
        -c 'CREATE TABLE IF NOT EXISTS orders (id uuid PRIMARY KEY DEFAULT gen_random_uuid())'
    secrets: [db-password]
    networks: [backend]
    depends_on: {db: {condition: service_healthy}}
    deploy:
      mode: replicated-job
      restart_policy: {condition: on-failure, delay: 1s, max_attempts: 5}

volumes:
  data:

networks:
  backend: {external: true}

secrets:
  db-password: {external: true}
