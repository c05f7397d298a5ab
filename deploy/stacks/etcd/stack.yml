# etcd with three members, on three nodes. docs/how-to/run-clustered-software.md sets it up and explains it.
# Services on the network `backend` reach it at http://etcd:2379, without a login.
services:
  etcd:
    # This tag gets no updates: change it to the newest patch release.
    image: quay.io/coreos/etcd:v3.5.21
    hostname: "etcd-{{.Task.Slot}}"
    environment:
      ETCD_NAME: "etcd-{{.Task.Slot}}"
      ETCD_DATA_DIR: /data/etcd
      ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
      ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
      ETCD_ADVERTISE_CLIENT_URLS: "http://etcd-{{.Task.Slot}}:2379"
      ETCD_INITIAL_ADVERTISE_PEER_URLS: "http://etcd-{{.Task.Slot}}:2380"
      ETCD_INITIAL_CLUSTER: etcd-1=http://etcd-1:2380,etcd-2=http://etcd-2:2380,etcd-3=http://etcd-3:2380
      ETCD_HEARTBEAT_INTERVAL: 250  # ms; more than the defaults, because the nodes have other work too
      ETCD_ELECTION_TIMEOUT: 2500
      ETCD_PRE_VOTE: "true"  # a member that returns does not depose the leader
    networks: [backend]
    volumes: ["data:/data"]
    healthcheck:
      test: [CMD, etcdctl, endpoint, health]  # fails without a quorum
      interval: 5s
      timeout: 15s
      start_period: 5m
      start_interval: 2s
    x-unhealthy-action: keep
    stop_grace_period: 30s
    deploy:
      replicas: 3
      placement: {max_replicas_per_node: 1}

volumes:
  data: {name: "{{.Service.Name}}-{{.Task.Slot}}"}

networks:
  backend: {external: true}
