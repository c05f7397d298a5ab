"""Builds the OCI runtime specification (version 1.0.2) of a container.

Masked paths, default mounts and default limits are Docker's, so that images find what they expect.
"""

import re
from collections.abc import Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from agent.runtime.runtime import HOST_NETNS, Container
from covey import limits
from covey.errors import InvalidArgument
from covey.model.containers.container_limits import cpu_mask, memory_and_swap
from covey.model.containers.node_access import HOST
from covey.model.specs import Resources, Ulimit

from .cgroups import CgroupLayout
from .host_info import HostInfo
from .users import ContainerUser

DEFAULT_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
INIT_TARGET = "/sbin/docker-init"
_NOFILE_DEFAULT = 1_048_576
_SHM = "/dev/shm"  # noqa: S108  no temporary file
_SHM_BYTES = 64 * 1024 * 1024
CPU_PERIOD_US = 100_000
_CPU_QUOTA_US_MIN = 1_000
_MASKED = (
    "/proc/acpi",
    "/proc/asound",
    "/proc/interrupts",
    "/proc/kcore",
    "/proc/keys",
    "/proc/latency_stats",
    "/proc/sched_debug",
    "/proc/scsi",
    "/proc/timer_list",
    "/proc/timer_stats",
    "/sys/devices/virtual/powercap",
    "/sys/firmware",
)
_READ_ONLY = ("/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger")
# A container's scope is stopped with its slice when the host stops, but not before coveyd, which stops containers in
# order and records how they end.
_SCOPE = {"org.systemd.property.Before": "['coveyd.service']"}
_ULIMITS = frozenset(
    (
        "AS",
        "CORE",
        "CPU",
        "DATA",
        "FSIZE",
        "LOCKS",
        "MEMLOCK",
        "MSGQUEUE",
        "NICE",
        "NOFILE",
        "NPROC",
        "RSS",
        "RTPRIO",
        "RTTIME",
        "SIGPENDING",
        "STACK",
    )
)


class BoundMount(Struct, frozen=True, gc=False):
    """An entry of the OCI specification's `mounts`."""

    destination: str
    type: str
    source: str
    options: tuple[str, ...]


class DeviceNode(Struct, frozen=True, gc=False):
    """A device file in the container. `type` is `c` or `b`, and `access` some of `rwm`."""

    path: str
    type: str
    major: int
    minor: int
    mode: int
    uid: int
    gid: int
    access: str


class DeviceEdits(Struct):
    """What its devices add to a container. `nodes` and `mounts` are by their paths in it, `hooks` by their steps."""

    nodes: dict[str, DeviceNode] = {}
    mounts: dict[str, BoundMount] = {}
    env: list[str] = []
    groups: list[int] = []
    hooks: dict[str, list[dict[str, object]]] = {}


def specification(
    container: Container,
    host: HostInfo,
    *,
    rootfs: str,
    cgroup: str,
    identity: ContainerUser,
    mounts: Sequence[BoundMount],
    seccomp: Mapping[str, object] | None,
    init: str = "",
    apparmor: str = "",
    by_systemd: bool = False,
    devices: DeviceEdits | None = None,
    block_io: Mapping[str, object] | None = None,
) -> dict[str, object]:
    """The content of `config.json`. The mounts that every container has are added to `mounts`.

    `init` is the path of the program that shall be the first process, if one shall, and `apparmor` the name of the
    container's AppArmor profile, if it has one. `by_systemd`: systemd makes its cgroup, as that of a scope.
    """
    devices = devices or DeviceEdits()
    container = replace(container, env=(*container.env, *devices.env))
    identity = replace(identity, groups=(*identity.groups, *devices.groups))
    mounts = [*devices.mounts.values(), *mounts]
    linux = _linux(container, host, devices, block_io) | {"cgroupsPath": cgroup}
    if seccomp is not None:
        linux["seccomp"] = seccomp
    if propagation := _root_propagation(mounts):
        linux["rootfsPropagation"] = propagation
    own = sorted(mounts, key=lambda each: each.destination.count("/"))
    if init:
        own.append(BoundMount(INIT_TARGET, "bind", init, ("bind", "ro")))
    return {
        "ociVersion": "1.0.2",
        "hostname": container.hostname or container.id[:12],
        "root": {"path": rootfs, "readonly": container.spec.read_only},
        "process": _process(container, host, identity, init)
        | ({"apparmorProfile": apparmor} if apparmor else {}),
        "mounts": [*_standard_mounts(container), *own],
        "linux": linux,
        "annotations": _SCOPE if by_systemd else {},
        **({"hooks": devices.hooks} if devices.hooks else {}),
    }


def _linux(
    container: Container, host: HostInfo, devices: DeviceEdits, block_io: Mapping[str, object] | None
) -> dict[str, object]:
    privileged, nodes = container.spec.privileged, devices.nodes.values()
    # The runtime adds the harmless devices.
    rules: list[dict[str, object]] = [{"allow": privileged, "access": "rwm"}]
    files = list[dict[str, object]]()
    for node in nodes:
        number = {"type": node.type, "major": node.major, "minor": node.minor}
        files.append({"path": node.path, **number, "fileMode": node.mode, "uid": node.uid, "gid": node.gid})
        if node.access and not privileged:
            rules.append({"allow": True, **number, "access": node.access})
    return {
        "namespaces": _namespaces(container, host),
        "resources": {
            "devices": rules,
            **_resources(container, host),
            **({"blockIO": block_io} if block_io else {}),
        },
        "devices": files,
        "maskedPaths": () if privileged else (*_MASKED, *host.thermal_throttles),
        "readonlyPaths": () if privileged else _READ_ONLY,
        "sysctl": _sysctls(container),
    }


def _sysctls(container: Container) -> dict[str, str]:
    """The kernel refuses a range of groups that ends outside the user namespace, as the usual "0 2147483647" does."""
    settings = dict(container.spec.sysctls)
    for name, value in settings.items() if container.spec.userns_mode else ():
        ends = re.fullmatch(r"\s*([0-9]{1,10})\s+([0-9]{1,10})\s*", value)
        if ends and name.replace("/", ".") == "net.ipv4.ping_group_range":
            settings[name] = f"{ends[1]} {min(int(ends[2]), limits.user_namespace_ids - 1)}"
    return settings


def _root_propagation(mounts: Sequence[BoundMount]) -> str:
    """The propagation that the container's root needs for these mounts; empty for the runtime's default.

    The runtime first applies it to its copy of the host's mounts, and a bind of that cannot pass on more than it gets.
    """
    asked = {option for each in mounts for option in each.options}
    if asked & {"shared", "rshared"}:
        return "shared"
    return "rslave" if asked & {"slave", "rslave"} else ""


def _process(container: Container, host: HostInfo, identity: ContainerUser, init: str) -> dict[str, object]:
    return {
        "terminal": container.spec.tty,
        "user": {
            "uid": identity.uid,
            "gid": identity.gid,
            # The own group is among them. Else a program could leave it by changing its group, and get access to
            # files that deny this group (CVE-2022-36109).
            "additionalGids": sorted({identity.gid, *identity.groups}),
        },
        "args": [INIT_TARGET, "--", *container.args] if init else container.args,
        "env": environment(container, identity),
        "cwd": container.cwd,
        "capabilities": _capabilities(container, host, identity),
        "noNewPrivileges": container.spec.no_new_privileges,
        "rlimits": rlimits(container.spec.ulimits, host.rlimit_hard),
        "oomScoreAdj": max(container.spec.oom_score_adj, host.oom_score_adj_min),
    }


def environment(container: Container, identity: ContainerUser) -> list[str]:
    """The container's environment, with PATH, HOSTNAME and HOME. Later settings win."""
    settings = {"PATH": DEFAULT_PATH, "HOSTNAME": container.hostname or container.id[:12]}
    if container.spec.tty:
        settings["TERM"] = "xterm"
    for entry in container.env:
        name, _, value = entry.partition("=")
        settings[name] = value
    settings.setdefault("HOME", identity.home)
    return [f"{name}={value}" for name, value in settings.items()]


def rlimits(ulimits: Sequence[Ulimit], hard_max: Mapping[str, int]) -> list[dict[str, object]]:
    """The `rlimits` list. Each is lowered to what this host allows, as the OCI runtime would fail otherwise."""
    wanted = {"RLIMIT_NOFILE": (_NOFILE_DEFAULT, _NOFILE_DEFAULT)}
    for limit in ulimits:
        if limit.name.upper() not in _ULIMITS:
            known = ", ".join(sorted(name.lower() for name in _ULIMITS))
            raise InvalidArgument(f"ulimit {limit.name!r} is unknown; use one of {known}")
        wanted["RLIMIT_" + limit.name.upper()] = (limit.soft, limit.hard)
    out: list[dict[str, object]] = []
    for name, (soft, hard) in wanted.items():
        top = hard_max.get(name, _UNLIMITED)
        out.append({"type": name, "soft": _clamp(soft, top), "hard": _clamp(hard, top)})
    return out


def clamped(ulimits: Sequence[Ulimit], hard_max: Mapping[str, int]) -> list[str]:
    """For each ulimit that this host does not allow, say what it is instead."""
    lowered = []
    for limit in ulimits:
        top = hard_max.get("RLIMIT_" + limit.name.upper(), _UNLIMITED)
        if _clamp(limit.hard, _UNLIMITED) > top:
            lowered.append(
                f"{limit.name} is {top} instead of {'unlimited' if limit.hard < 0 else limit.hard}"
            )
    return lowered


_UNLIMITED = (1 << 64) - 1


def _clamp(value: int, top: int) -> int:
    """Limits are unsigned; -1 means unlimited."""
    return min(_UNLIMITED if value < 0 else value, top)


def _namespaces(container: Container, host: HostInfo) -> list[dict[str, str]]:
    network = [{"type": "network", "path": container.netns} if container.netns else {"type": "network"}]
    if container.netns == HOST_NETNS:
        network = []  # what is not named is shared with the runtime
    modes = {"pid": container.spec.pid_mode, "ipc": container.spec.ipc_mode, "uts": "", "mount": ""}
    kinds = [kind for kind, mode in modes.items() if mode != HOST]
    if host.layout is CgroupLayout.V2:
        # On v1 Docker leaves it out too: the mounts below already show only what is ours.
        kinds.append("cgroup")
    paths = {"pid": {"path": container.pidns}} if container.pidns else {}
    return [*network, *({"type": kind, **paths.get(kind, {})} for kind in kinds)]


def _resources(container: Container, host: HostInfo) -> dict[str, object]:
    asked, settable = container.resources, host.limits
    out = dict[str, object]()
    if asked.memory_bytes and "memory" in settable:
        memory = {"limit": asked.memory_bytes}
        if "swap" in settable:
            memory["swap"] = memory_and_swap(asked)  # on cgroup v2, the runtime subtracts the memory
        out["memory"] = memory
    cpu = dict[str, object]()
    if asked.nano_cpus and "cpu" in settable:
        cpu |= {"quota": _quota_us(asked), "period": CPU_PERIOD_US}
    if asked.cpu_shares and "cpu" in settable:
        cpu["shares"] = asked.cpu_shares  # on cgroup v2, the runtime converts them to a weight
    if asked.cpuset_cpus:
        cpu["cpus"] = _available_cpus(asked.cpuset_cpus, host)
    if cpu:
        out["cpu"] = cpu
    if asked.pids and "pids" in settable:
        out["pids"] = {"limit": asked.pids}
    return out


def _available_cpus(cpus: str, host: HostInfo) -> str:
    """Refuse CPUs that the node lacks. On cgroup v2, the container might otherwise run on all of them."""
    if "cpuset" not in host.limits:
        raise InvalidArgument(
            f"--cpuset-cpus {cpus}: this node has no cpuset cgroup controller; leave it out"
        )
    if cpu_mask(cpus) & ~cpu_mask(host.cpus):
        raise InvalidArgument(
            f"--cpuset-cpus {cpus}: requested CPUs are not available; choose from {host.cpus}"
        )
    return cpus


def _quota_us(asked: Resources) -> int:
    return max(asked.nano_cpus * CPU_PERIOD_US // 1_000_000_000, _CPU_QUOTA_US_MIN)


def update_flags(asked: Resources, host: HostInfo) -> list[str]:
    """The flags of the OCI runtime's `update` that set these limits, and lift the others but CPU shares and sets."""
    flags = {
        "memory": [f"--memory={asked.memory_bytes or -1}"],
        "swap": [f"--memory-swap={memory_and_swap(asked) or -1}"],
        "cpu": [
            f"--cpu-quota={_quota_us(asked) if asked.nano_cpus else -1}",
            f"--cpu-period={CPU_PERIOD_US}",
            *([f"--cpu-share={asked.cpu_shares}"] if asked.cpu_shares else []),
        ],
        "cpuset": [f"--cpuset-cpus={_available_cpus(asked.cpuset_cpus, host)}"] if asked.cpuset_cpus else [],
        "pids": [f"--pids-limit={asked.pids or -1}"],
    }
    return [flag for limit, each in flags.items() if limit in host.limits for flag in each]


def _capabilities(container: Container, host: HostInfo, identity: ContainerUser) -> dict[str, Sequence[str]]:
    """Root has all of them at once. Other users can only gain them by a setuid program.

    A privileged container has those that we have: the OCI runtime would fail to give it others.
    """
    names = container.capabilities
    if container.spec.privileged:
        names = tuple(name for name in names if name not in host.lacking_capabilities)
    if identity.uid != 0:
        return {"bounding": names}
    return dict.fromkeys(("bounding", "effective", "permitted"), names)


def _standard_mounts(container: Container) -> list[BoundMount]:
    quiet = ("nosuid", "noexec", "nodev")
    shm_size = f"size={container.spec.shm_bytes or _SHM_BYTES}"
    shm = BoundMount(_SHM, "tmpfs", "shm", (*quiet, "mode=1777", shm_size))
    if container.spec.ipc_mode == HOST:
        shm = BoundMount(_SHM, "bind", _SHM, ("rbind", "rprivate", *quiet))
    access = "rw" if container.spec.privileged else "ro"
    return [
        BoundMount("/proc", "proc", "proc", quiet),
        BoundMount("/dev", "tmpfs", "tmpfs", ("nosuid", "strictatime", "mode=755", "size=65536k")),
        BoundMount(
            "/dev/pts",
            "devpts",
            "devpts",
            ("nosuid", "noexec", "newinstance", "ptmxmode=0666", "mode=0620", "gid=5"),
        ),
        shm,
        BoundMount("/dev/mqueue", "mqueue", "mqueue", quiet),
        BoundMount("/sys", "sysfs", "sysfs", (*quiet, access)),
        BoundMount("/sys/fs/cgroup", "cgroup", "cgroup", (*quiet, "relatime", access)),
    ]
