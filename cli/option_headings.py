"""The headings in the help of commands with many options. `help_layout.Headings` says how they are written.

A test fails if a command with ten or more options has no headings, or if one of its options is under none.
"""

from .help_layout import OTHER_OPTIONS, Headings

COMMON = "Common options"

_CONTAINER: Headings = {
    "Container": "args entrypoint env-file user group workdir hostname init tty stop-* label container-label",
    "Image": "pull with-registry-auth no-resolve-image",
    "Files and backups": "mount tmpfs secret config data-wait volume-sharing standby backup*",
    "Network and DNS": "allow-from route-login route-deny route-rate-limit network-* ip ip6 endpoint-mode "
    "affinity drain-time linger host add-host dns*",
    "Placement and scaling": "mode constraint placement-pref place replicas-max-per-node autoscale",
    "CPU, memory and disks": "limit-* reserve-* cpu-shares cpuset-cpus memory-swap "
    "generic-resource shm-size ulimit oom-score-adj blkio-weight "
    "device-read-* device-write-*",
    "Health checks": "health-* unhealthy-action no-healthcheck",
    "Starts and restarts": "depends-on restart*",
    "Updates": "update-*",
    "Rollbacks": "rollback-*",
    "Jobs": "schedule max-concurrent time-limit",
    "Logs": "log-*",
    "Security and access to the node": "read-only no-new-privileges cap-* security-opt sysctl device privileged "
    "pid ipc userns",
    OTHER_OPTIONS: "quiet",
}
SERVICE: Headings = {
    COMMON: "name image replicas env publish route network mount secret force rollback plan detach",
    **_CONTAINER,
    OTHER_OPTIONS: "quiet show-values accept-risk",
}
RUN: Headings = {COMMON: "rm interactive tty detach name like env publish volume network", **_CONTAINER}

_ETCD: Headings = {"Cluster state in etcd": "store*"}
_NEW_CLUSTER: Headings = {
    "This node": "availability listen-addr data-path-addr",
    "Networks of a new cluster": "default-addr-pool* data-path-port encrypt-networks tunnel-rotation",
    "Settings of a new cluster": "autolock cert-expiry dispatcher-heartbeat task-history-limit",
}
INIT: Headings = {
    COMMON: "advertise-addr risky-changes",
    **_NEW_CLUSTER,
    **_ETCD,
    OTHER_OPTIONS: "force-new-cluster",
}
NODE_ADD: Headings = {
    COMMON: "package role init risky-changes advertise-addr btrfs",
    **_NEW_CLUSTER,
    OTHER_OPTIONS: "timeout",
}
NODE_UPDATE: Headings = {
    COMMON: "availability label-* role routes dns-address plan",
    "Drains": "drain-deadline move-volumes detach accept-risk",
}
CLUSTER_RESTORE: Headings = {
    COMMON: "passphrase-file advertise-addr",
    **_ETCD,
    OTHER_OPTIONS: "data-path-addr",
}
CLUSTER_RECOVER: Headings = {
    COMMON: "to old-server-gone advertise-addr",
    "With --to": "package btrfs timeout",
    **_ETCD,
    OTHER_OPTIONS: "data-path-addr",
}
CLUSTER_UPDATE: Headings = {
    COMMON: "backup volume-backup notify* risky-changes",
    "Tasks and nodes": "data-wait rebalance-after image-checks task-history-limit dispatcher-heartbeat",
    "Routes": "route-* new-node-routes",
    "Security": "autolock cert-expiry encrypt-networks tunnel-rotation ingress confinement",
}
NETWORK_CREATE: Headings = {
    COMMON: "driver subnet opt internal label",
    "Addresses": "ipv4 ipv6 gateway ip-range aux-address",
    "Special networks": "ingress config-*",
    "Accepted for compatibility with Docker": "attachable scope ipam-driver",
}

_PERMISSIONS: Headings = {"Permissions": "allow revoke take-over"}
STACK_DEPLOY: Headings = {
    COMMON: "compose-file build prune rollback-on-failure plan detach",
    "Images": "resolve-image with-registry-auth",
    **_PERMISSIONS,
    OTHER_OPTIONS: "quiet show-values accept-risk",
}
COMPOSE_UP: Headings = {
    COMMON: "detach build watch scale dry-run show-values",
    "What is replaced or removed": "pull force-recreate renew-anon-volumes no-deps remove-orphans yes accept-risk",
    "Logs": "timestamps no-log-prefix",
    **_PERMISSIONS,
}
COMPOSE_RUN: Headings = {
    COMMON: "rm env detach build no-deps",
    "Container": "name entrypoint user workdir volume label interactive no-tty",
    "Ports": "publish service-ports",
    **_PERMISSIONS,
    OTHER_OPTIONS: "accept-risk",
}
BUILD: Headings = {
    COMMON: "tag file build-arg target platform no-cache pull",
    "Resources for build steps": "secret ssh build-context network add-host shm-size",
    OTHER_OPTIONS: "label iidfile quiet",
}
MIGRATE_IMPORT: Headings = {
    COMMON: "plan to passphrase-file with-registry-auth",
    "How to reach the swarm": "from node",
    "Volumes": "volume copy-live",
    OTHER_OPTIONS: "use-existing start-anyway accept-risk",
}
