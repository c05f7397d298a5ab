"""Facts about this host, found out once: the cgroup layout, and which limits can be set."""

import os
import platform
import resource
from pathlib import Path

from msgspec import Struct

from covey.errors import Unavailable
from covey.io.architecture import architecture
from covey.io.process import stat_after_name
from covey.model.containers.capability import BY_NUMBER, CAPABILITIES

from .cgroups import LIMITS, CgroupHierarchy, CgroupLayout, hierarchies, layout, settable_limits

_NO_MEMORY = (
    "add cgroup_enable=memory to the kernel's command line (on a Raspberry Pi in /boot/firmware/cmdline.txt), remove "
    "cgroup_disable=memory, and reboot"
)
_NEVER_KILLED = -1000
_REMEDIES = {
    "memory": _NO_MEMORY,
    "cpu": "use a kernel with CONFIG_CFS_BANDWIDTH",
    "pids": "use a kernel with CONFIG_CGROUP_PIDS",
}


class HostInfo(Struct, frozen=True):
    """Facts about the host.

    `limits` are those of `cgroups.LIMITS` that the kernel can set. `rlimit_hard` has the highest value that each ulimit
    can have; one that is not there has none. `thermal_throttles` are the directories that count how often each CPU got
    too hot. `lacking_capabilities` are those that we cannot give to containers. `cpus` are online, as in `0-3`.
    `oom_score_adj_min` is the lowest that a container can get.
    """

    trees: tuple[CgroupHierarchy, ...]
    layout: CgroupLayout
    systemd: bool
    architecture: str
    kernel: tuple[int, int]
    boot_id: str
    limits: frozenset[str] = frozenset(LIMITS)
    rlimit_hard: dict[str, int] = {}
    thermal_throttles: tuple[str, ...] = ()
    lacking_capabilities: frozenset[str] = frozenset()
    cpus: str = ""
    oom_score_adj_min: int = _NEVER_KILLED

    def missing_limits(self) -> tuple[str, ...]:
        """For each limit that this kernel cannot set for containers: what follows, and what to do."""
        return tuple(
            f"{name} limits of containers are not enforced, as the kernel cannot set them for cgroups: {remedy}"
            for name, remedy in _REMEDIES.items()
            if name not in self.limits
        )


def probe_host() -> HostInfo:
    """Find out the facts about this host. Raises `Unavailable` if it has no cgroups."""
    trees = hierarchies(os.fsdecode(Path("/proc/self/mountinfo").read_bytes()))
    if not trees:
        raise Unavailable("no cgroup hierarchy is mounted on this node; mount /sys/fs/cgroup")
    found = layout(trees)
    major, minor = platform.release().split(".")[:2]
    return HostInfo(
        trees=trees,
        layout=found,
        systemd=Path("/run/systemd/system").is_dir(),
        architecture=architecture(),
        kernel=(int(major), int("".join(c for c in minor if c.isdigit()) or 0)),
        boot_id=Path("/proc/sys/kernel/random/boot_id").read_text().strip(),
        limits=settable_limits(trees),
        cpus=Path("/sys/devices/system/cpu/online").read_text().strip(),
        rlimit_hard=_rlimits_hard(),
        oom_score_adj_min=_oom_score_adj_min(),
        lacking_capabilities=frozenset(f"CAP_{name}" for name in CAPABILITIES - _capabilities("CapBnd")),
        thermal_throttles=tuple(
            sorted(map(str, Path("/sys/devices/system/cpu").glob("cpu*/thermal_throttle")))
        ),
    )


def _capabilities(which: str) -> set[str]:
    """The names in one of our sets of capabilities (proc(5)), without `CAP_`."""
    status = Path("/proc/self/status").read_text()
    bits = int(next(line for line in status.splitlines() if line.startswith(f"{which}:")).split()[1], 16)
    return {name for number, name in enumerate(BY_NUMBER) if bits >> number & 1}


def _rlimits_hard() -> dict[str, int]:
    """The hard limits that we cannot exceed. The kernel's limit on open files always holds (getrlimit(2))."""
    if _may_exceed_limits():
        return {"RLIMIT_NOFILE": int(Path("/proc/sys/fs/nr_open").read_text())}
    names = [name for name in dir(resource) if name.startswith("RLIMIT_")]
    hard = {name: resource.getrlimit(getattr(resource, name))[1] for name in names}
    return {name: value for name, value in hard.items() if value != resource.RLIM_INFINITY}


def _oom_score_adj_min() -> int:
    """The kernel does not show how far it lets us lower the score without the capability, but our own is allowed."""
    if _may_exceed_limits():
        return _NEVER_KILLED
    return min(0, int(Path("/proc/self/oom_score_adj").read_text()))


def _may_exceed_limits() -> bool:
    """CAP_SYS_RESOURCE counts only in the first user namespace, not in one such as LXC's (user_namespaces(7))."""
    return "SYS_RESOURCE" in _capabilities("CapEff") and not _in_user_namespace()


def _in_user_namespace() -> bool:
    """Whether we are in another user namespace than the first one, which maps all ids to themselves."""
    ids = Path("/proc/self/uid_map")  # kernels without user namespaces have none
    return ids.exists() and ids.read_text().split() != ["0", "0", "4294967295"]


def process_start(pid: int) -> int:
    """The start time of a process, in clock ticks since boot; 0 if there is no such process.

    Together with the boot id it tells whether a pid still means the same process (proc(5), field 22 of /proc/PID/stat).
    """
    try:
        fields = stat_after_name(pid)
    except (FileNotFoundError, ProcessLookupError):
        return 0
    return 0 if fields[0] in ("Z", "X") else int(fields[19])
