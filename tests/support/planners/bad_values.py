"""A bad value for each field of a service, and a way to put it there."""

from typing import Any

import msgspec
from msgspec.structs import replace

from covey.model.specs import (
    Autoscale,
    BackupPolicy,
    Canary,
    Dependency,
    Device,
    DeviceRate,
    DnsConfig,
    ErrorLimit,
    FileReference,
    GenericResource,
    HealthCheck,
    HttpRoute,
    LogConfig,
    Mount,
    OneOff,
    PlacementRules,
    Platform,
    PortConfig,
    Retention,
    Schedule,
    TmpfsOptions,
)
from covey.model.states import FailureAction, Protocol
from tests.support.planners.valid_service import VALID

DISK_LIMITS = ("read_bps", "write_bps", "read_iops", "write_iops")
BAD: dict[str, object] = {
    "name": "a b",
    "labels": {"": "x"},
    "mode.replicas": -1,
    "mode.total_completions": 1,
    "mode.max_concurrent": 1,
    "update.order": None,  # in contradiction to others only: see UNSOUND
    "rollback.order": None,
    "update.failure_action": None,
    "rollback.failure_action": FailureAction.ROLLBACK,
    **{
        f"{prefix}.{field}": -1
        for prefix in ("update", "rollback")
        for field in ("parallelism", "delay_ns", "monitor_ns", "start_deadline_ns", "max_failure_ratio")
    },
    "depends_on[].service": "a b",
    "depends_on[].condition": None,  # each is possible
    "endpoint.allow_from": ("192.0.2.7/24",),
    "endpoint.route_login": "ada:password",
    "endpoint.route_deny": ("192.0.2.7",),
    "endpoint.route_rate_limit": ("0/s",),
    "endpoint.drain_ns": -1,
    "endpoint.affinity": None,  # in contradiction to dnsrr only: see UNSOUND
    "endpoint.ports[].published_address": "192.0.2.256",
    "endpoint.ports[].mesh": None,  # in contradiction to host mode only
    "endpoint.ports[].health_port": -1,
    "endpoint.ports[].name": "a b",
    "endpoint.ports[].protocol": Protocol.SCTP,
    "endpoint.ports[].target_port": 0,
    "endpoint.ports[].published_port": 65536,
    "endpoint.ports[].publish_mode": None,
    "endpoint.mode": None,
    "mode.kind": None,
    "task.force_update": -1,
    "task.unhealthy_action": None,
    "task.networks[].target": None,  # whether it is there, the store knows
    "task.networks[].aliases": ("a b",),
    "grants": ("everything",),
    "one_off.auto_remove": True,  # with restarts
    "one_off.as_docker": None,
    "task.networks[].ipv4_address": "fd00::1",
    "task.networks[].ipv6_address": "10.0.0.1",
    "task.networks[].gw_priority": None,  # any number is one
    "task.network_of": "a b",
    **dict.fromkeys(
        f"one_off.joined.{each}" for each in ("service_id", "place", "task_id")
    ),  # managers set them
    "one_off.made_sources": ("/not/mounted",),
    "task.container.open_stdin": None,
    "task.container.stdin_once": True,
    "task.placement.constraints": ("x > 3",),
    "task.placement.preferences[].spread": "zone",
    "task.placement.max_replicas_per_node": -1,
    "task.placement.data_wait_ns": -1,
    "task.placement.volume_sharing": "yes",
    **{
        f"task.resources.{kind}.{field}": value
        for kind in ("limits", "reservations")
        for field, value in (("cpu_shares", 1), ("cpuset_cpus", "x"), ("swap_bytes", -2))
    },
    **{f"autoscale.{name}": -1 for name in Autoscale.__struct_fields__},
    **{f"schedule.{name}": None for name in Schedule.__struct_fields__},  # of jobs: test_schedule_settings.py
    "canary.count": -1,
    "canary.preview": "a b",
    "canary.promote_ns": -1,
    "error_limit.percent": 101.0,
    "error_limit.watch_ns": -1,
    "standby_ns": -1,
    "time_limit_ns": -1,
    **{f"backup.keep.{name}": -1 for name in Retention.__struct_fields__},
    "backup.cron": "61 * * * *",
    "backup.zone": "Mars/Olympus",
    "backup.time_limit_ns": -1,
    "backup.external_data": None,
    "backup.dump_covers": ("/nowhere",),
    "backup.no_shrink_guard": None,
    "backup.no_data_check": None,
    "backup_command": "a\0b",
    "backup_database": "oracle",
    "no_backup": None,
    **{f"task.placement.rules.{name}": ("a b",) for name in ("near", "away")},
    "task.placement.rules.pack": True,  # without reservations
    "endpoint.routes[].host": "a;b",
    "endpoint.routes[].path": "/a b",
    "endpoint.routes[].target_port": 0,
    "endpoint.routes[].plain_http": None,  # both are possible
    "endpoint.routes[].sticky_cookie": "a;b",
    "endpoint.routes[].redirect_host": "a b",
    "endpoint.routes[].hsts_ns": -1,
    "endpoint.routes[].protocol": "grpc",
    "endpoint.routes[].strip_prefix": True,  # without a path
    "endpoint.routes[].timeout_ns": -1,
    "endpoint.routes[].no_acme": None,  # both are possible
    "endpoint.linger_ns": 3601 * 10**9,
    "task.placement.platforms[].os": "a b",
    "task.placement.platforms[].architecture": "a b",
    "task.restart.delay_ns": -1,
    "task.restart.max_attempts": -1,
    "task.restart.window_ns": -1,
    "task.restart.condition": None,  # each is possible; a job's `any` is `on-failure`
    **{
        f"task.resources.{which}.{field}": -1
        for which in ("limits", "reservations")
        for field in ("nano_cpus", "memory_bytes", "pids")
    },
    **{
        f"task.resources.{which}.generic[].{field}": value
        for which in ("limits", "reservations")
        for field, value in (("kind", "a b"), ("value", "x"), ("count", -1))
    },
    **{
        f"task.container.{field}": value
        for field, value in {
            "image": "demo/Web",
            "image_digest": "latest",
            "image_from_cluster": None,
            "command": ("\0",),
            "args": ("\0",),
            "env": ("=",),
            "labels": {"": ""},
            "user": "a b",
            "groups": ("a b",),
            "workdir": "srv",
            "hostname": "-",
            "stop_signal": "SIGNOPE",
            "stop_grace_ns": -1,
            "mounts[].kind": None,
            "mounts[].source": "",
            "mounts[].target": "d",
            "mounts[].read_only": None,
            "mounts[].propagation": "far",
            "mounts[].no_copy": True,
            "mounts[].labels": {"": ""},
            "mounts[].tmpfs.size_bytes": -1,
            "mounts[].tmpfs.mode": -1,
            "mounts[].volume_driver": "rexray",
            "mounts[].volume_options": {"size": "1g"},
            "mounts[].subpath": "../up",
            "mounts[].not_recursive": None,
            "mounts[].tmpfs.executable": None,
            "read_only": None,
            "init": None,
            "capability_add": ("FLY",),
            "capability_drop": ("FLY",),
            "seccomp_unconfined": None,
            "no_new_privileges": None,
            "sysctls": {"x": "1"},
            "ulimits[].name": "files",
            "ulimits[].soft": -2,
            "ulimits[].hard": -2,
            "oom_score_adj": 1001,
            "hosts": ("db",),
            "dns.nameservers": ("one",),
            "dns.search": ("a b",),
            "dns.options": ("a b",),
            "registry_auth.username": None,  # the registry judges it
            "registry_auth.password": None,
            "health.test": ("x",),
            "health.interval_ns": -1,
            "health.timeout_ns": -1,
            "health.start_period_ns": -1,
            "health.start_interval_ns": -1,
            "health.retries": -1,
            **{
                f"{field}[].{name}": value
                for field in ("secrets", "configs")
                for name, value in {
                    "file": "",
                    "name": None,  # set by managers
                    "version": -1,
                    "target": "../etc/passwd",
                    "uid": -1,
                    "gid": 1 << 32,
                    "mode": 0o10000,
                    "env": "A=b",
                }.items()
            },
            "tty": None,
            "log.driver": "splunk",
            "log.options": {"max-size": "-1"},
            "shm_bytes": -1,
            "devices[].source": "/dev/fuse/../sda",
            "devices[].target": "fuse",
            "devices[].permissions": "rx",
            "privileged": None,
            "pid_mode": "container:db",
            "ipc_mode": "none",
            "userns_mode": "auto",
            "blkio_weight": 9,
            **{f"device_{limit}[].path": "sda" for limit in DISK_LIMITS},
            **{f"device_{limit}[].rate": 0 for limit in DISK_LIMITS},
            "seccomp_profile": "{",
            "apparmor_profile": "a b",
            "pull": None,
        }.items()
    },
}
ELEMENTS: dict[str, msgspec.Struct] = {
    "backup": BackupPolicy("@daily"),
    "endpoint.routes[]": HttpRoute("shop.test"),
    "one_off": OneOff(),
    "canary": Canary(),
    "error_limit": ErrorLimit(5),
    "task.placement.rules": PlacementRules(near=("db",)),
    "autoscale": Autoscale(connections=1),
    "depends_on[]": Dependency("db"),
    "endpoint.ports[]": PortConfig(target_port=80),
    "task.container.mounts[]": Mount(source="/srv", target="/d"),
    "task.container.devices[]": Device("/dev/fuse"),
    **{f"task.container.device_{limit}[]": DeviceRate("/dev/sda", 100) for limit in DISK_LIMITS},
    "task.container.ulimits[]": VALID.task.container.ulimits[0],
    "task.networks[]": VALID.task.networks[0],
    "task.placement.platforms[]": Platform("linux", "amd64"),
    "task.placement.preferences[]": VALID.task.placement.preferences[0],
    "task.resources.limits.generic[]": GenericResource("gpu", count=1),
    "task.resources.reservations.generic[]": GenericResource("gpu", count=1),
    "task.container.dns": DnsConfig(),
    "task.container.health": HealthCheck(),
    "task.container.mounts[].tmpfs": TmpfsOptions(),
    "task.container.log": LogConfig("json-file"),
    "task.container.secrets[]": FileReference("db"),
    "task.container.configs[]": FileReference("db"),
}


def put(value: Any, path: str, new: object, at: str = "") -> Any:
    """Spoil one field, deep within; the other fields of the one it belongs to are valid."""
    name, dot, rest = path.partition(".")
    bare = name.removesuffix("[]")
    where = f"{at}{name}"
    if not dot:
        return replace(value, **{bare: new})
    inner = ELEMENTS.get(where) or getattr(value, bare)
    changed = put(inner, rest, new, where + ".")
    return replace(value, **{bare: (changed,) if name.endswith("[]") else changed})
