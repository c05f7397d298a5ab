"""A stack file with every key, and the fields of a service that no file sets."""

from collections.abc import Iterator, Sequence

from covey.option import DeclaredField

EVERYTHING = """
services:
  zowner: {image: a}
  zsidecar: {image: a, network_mode: 'service:zowner'}
  dns:
    image: dns
    networks: {default: {ipv4_address: 10.5.0.2, ipv6_address: "fd00::a05:2", gw_priority: 1}}
  web:
    image: nginx:1.27@sha256:0000000000000000000000000000000000000000000000000000000000000000
    entrypoint: /run.sh
    command: [a]
    environment: {A: "1"}
    ports: [{name: dns, target: 53, published: 53, protocol: udp, mode: host, host_ip: 127.0.0.1}]
    volumes:
      - {type: volume, source: data, target: /a, read_only: true, volume: {nocopy: true, subpath: s}}
      - {type: bind, source: /b, target: /b, bind: {propagation: rshared, recursive: disabled}}
      - {type: tmpfs, target: /c, tmpfs: {size: 1000, mode: 0700}}
    secrets: [{source: key, uid: "5", gid: "5", mode: 0400}, {source: key, x-env: KEY}]
    configs: [{source: conf, uid: "5", gid: "5", mode: 0400}]
    depends_on: {job: {condition: service_completed_successfully}}
    healthcheck: {test: "true", interval: 1s, timeout: 1s, start_period: 1s, start_interval: 1s, retries: 1}
    logging: {driver: local, options: {max-size: 10m}}
    stop_grace_period: 1s
    init: true
    cap_add: [NET_ADMIN]
    cap_drop: [MKNOD]
    security_opt: [no-new-privileges, apparmor=web, seccomp=profile.json]
    ulimits: {nproc: 5}
    pull_policy: always
    devices: ["/dev/sdb:/dev/data:r"]
    privileged: true
    pid: host
    ipc: host
    blkio_config:
      weight: 300
      device_read_bps: &rates [{path: /dev/sda, rate: 100}]
      device_write_bps: *rates
      device_read_iops: *rates
      device_write_iops: *rates
    x-data-wait: forever
    x-volume-sharing: separate
    x-drain-time: 40s
    x-linger: 30s
    x-unhealthy-action: keep
    x-autoscale: {min: 2, max: 9, cpu: 1, memory: 1g, connections: 5, window: 1m, warmup: 1s}
    dns: [10.0.0.53]
    dns_search: [example.com]
    dns_opt: [rotate]
    extra_hosts: ["db:10.0.0.9"]
    deploy:
      replicas: 2
      endpoint_mode: dnsrr
      update_config: &rollout
        {parallelism: 2, delay: 1s, failure_action: continue, monitor: 1s, max_failure_ratio: 0.5, order: start-first}
      rollback_config: *rollout
      restart_policy: {condition: on-failure, delay: 1s, max_attempts: 3, window: 1s}
      placement: {constraints: [node.role==worker], preferences: [{spread: node.labels.a}], max_replicas_per_node: 1}
      resources:
        limits: {cpus: '0.5', memory: 64M, pids: 9}
        reservations: {cpus: '0.5', memory: 32M, generic_resources: [{discrete_resource_spec: {kind: gpu, value: 1}}]}
  job:
    image: job:1
    security_opt: [seccomp=unconfined]
    network_mode: host
    x-schedule: "@daily zone=UTC overlap=wait"
    x-time-limit: 30m
    deploy: {mode: replicated-job}
  db:
    image: db
    x-backup-database: postgres
  scaled:
    image: web:1
    x-autoscale: max=3,cpu=50%,memory=50%
    x-route:
      - http://shop.example.com/api=8080,sticky=true,strip-prefix=true,timeout=1m,protocol=h2c
      - www.example.com,redirect=shop.example.com,hsts=true,acme=false
    x-allow-from: [192.0.2.0/24]
    x-route-login: staff
    x-route-deny: [198.51.100.7]
    x-route-rate-limit: [50/s, /api/login=10/m]
    x-update-max-errors: 5%,watch=2m
    x-backup: "@daily keep-last=1 keep-hourly=1 keep-daily=1
      keep-weekly=1 keep-monthly=1 keep-yearly=1 time-limit=1h zone=UTC data=external
      dump-covers=none shrink-guard=off check-data=off"
    x-backup-command: dump
    x-place: pack,near=a,away=b
    x-update-canary: 2,preview=next,promote=1m
    deploy: {resources: {reservations: {cpus: "1", memory: 1g}}}
  kept: {image: "web:1", volumes: ["rows:/rows"], x-standby: true}
volumes: {rows: {}, data: {driver: local, driver_opts: {type: tmpfs, device: tmpfs}}}
secrets: {key: {content: x}}
configs: {conf: {content: x}}
"""
NOT_SET_BY_PEOPLE = (
    "task.container.registry_auth",  # the command adds it
    "task.container.secrets.version",  # managers set these
    "task.container.configs.version",
    "task.container.configs.env",  # only secrets are variables
    "task.container.image_from_cluster",
    "task.container.open_stdin",  # only in projects
    "task.placement.platforms",
    "task.resources.limits.generic",  # managers refuse these
    "task.resources.reservations.pids",
    *(
        f"task.resources.{kind}.{name}"
        for kind in ("limits", "reservations")
        for name in ("cpu_shares", "cpuset_cpus", "swap_bytes")
    ),
    "task.resources.reservations.generic.value",
)


def kept(fields: Sequence[DeclaredField]) -> Iterator[DeclaredField]:
    for field in fields:
        yield from kept(field.fields) if field.option.in_stack_files else (field,)
