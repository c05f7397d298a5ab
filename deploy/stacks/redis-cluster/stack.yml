# Redis Cluster with three primaries, on three nodes. docs/how-to/run-clustered-software.md sets it up and explains it.
# Services on the network `backend` reach it at redis:6379, without a password. Their client must support Redis Cluster.
services:
  redis:
    image: redis:7
    hostname: "redis-{{.Task.Slot}}"
    command: >-
      redis-server --cluster-enabled yes --cluster-require-full-coverage no --appendonly yes --appendfsync always
    networks: [backend]
    volumes: ["data:/data"]
    healthcheck:
      test: redis-cli cluster info | grep cluster_state:ok  # fails without a majority of the primaries
      interval: 5s
      start_period: 5m
      start_interval: 2s
    x-unhealthy-action: keep
    deploy:
      replicas: 3
      placement: {max_replicas_per_node: 1}

  # Forms the cluster, unless it exists. It has no depends_on, because the members turn healthy only after it has run.
  create:
    image: redis:7
    command:
      - sh
      - -c
      - |
        for member in redis-1 redis-2 redis-3; do
          until redis-cli -h $$member ping | grep PONG; do sleep 1; done
        done
        redis-cli -h redis-1 cluster info | grep cluster_slots_assigned:16384 ||
          redis-cli --cluster create redis-1:6379 redis-2:6379 redis-3:6379 --cluster-yes
    networks: [backend]
    deploy:
      mode: replicated-job
      restart_policy: {condition: on-failure, max_attempts: 3}

volumes:
  data: {name: "{{.Service.Name}}-{{.Task.Slot}}"}

networks:
  backend: {external: true}
