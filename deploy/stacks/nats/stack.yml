# NATS with JetStream, as three services on three nodes. docs/how-to/run-clustered-software.md sets it up and explains it.
# Services on the network `backend` reach it at nats1, nats2 and nats3, port 4222, without a login.
x-member: &member
  image: nats:2-alpine
  command: >-
    sh -c 'exec nats-server --name $$(hostname) --jetstream --store_dir /data --http_port 8222
    --cluster_name bus --cluster nats://0.0.0.0:6222
    --routes nats://nats1:6222,nats://nats2:6222,nats://nats3:6222'
  networks: [backend]
  x-unhealthy-action: keep
  x-drain-time: 0s  # members and clients never close their connections
  stop_grace_period: 30s
  deploy:
    update_config: {monitor: 10s}

x-health: &health
  test: wget -qO /dev/null http://127.0.0.1:8222/healthz  # passes once the member has caught up
  interval: 5s
  timeout: 15s
  start_period: 5m
  start_interval: 2s

services:
  nats1:
    <<: *member
    hostname: nats1
    volumes: ["nats1:/data"]
    x-place: away=nats2,away=nats3
    healthcheck:
      <<: *health
      # The others start only when this one is healthy, so it must also pass while it is alone.
      test: >-
        wget -qO /dev/null http://127.0.0.1:8222/healthz ||
        ! { nc -w 2 nats2 4222 </dev/null || nc -w 2 nats3 4222 </dev/null; }

  nats2:
    <<: *member
    hostname: nats2
    volumes: ["nats2:/data"]
    x-place: away=nats3
    healthcheck: *health
    depends_on: {nats1: {condition: service_healthy}}

  nats3:
    <<: *member
    hostname: nats3
    volumes: ["nats3:/data"]
    healthcheck: *health
    depends_on: {nats2: {condition: service_healthy}}

volumes:
  nats1:
  nats2:
  nats3:

networks:
  backend: {external: true}
