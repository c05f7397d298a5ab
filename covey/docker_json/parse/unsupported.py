"""The fields of containers that Engine API 1.50 has and Covey cannot honour.

Clients send every field, most of them without a value. One of these is refused if it asks for more than the default.
Fields that Docker does not know, or that it ignores on Linux, are in no list: they are ignored here, too.
A zero or empty value that asks for something gets a warning from `no_effect`.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any

from covey.errors import InvalidArgument

OF_CONFIG = ("domainname", "macaddress", "onbuild", "shell")
OF_RESOURCES = (
    *("cpurealtimeperiod", "cpurealtimeruntime", "cpusetmems", "cgroupparent"),
    *("blkioweightdevice", "devicecgrouprules", "kernelmemorytcp", "memoryswappiness", "oomkilldisable"),
)
OF_HOST_CONFIG = (
    *OF_RESOURCES,
    *("annotations", "cgroup", "cgroupnsmode", "links", "maskedpaths", "readonlypaths", "runtime"),
    *("storageopt", "utsmode", "volumedriver", "volumesfrom"),
)
OF_ENDPOINT = ("links", "macaddress", "driveropts")

_AS_IT_IS: Mapping[str, object] = {
    "memoryswappiness": -1,
    "cgroupnsmode": "private",
    "volumedriver": "local",
    "runtime": "runc",
    "shell": ["/bin/sh", "-c"],
}
"""Values that ask for what every container has."""

_OUT = "leave it out"
_REFUSED = {
    "blkioweightdevice": ("--blkio-weight-device", "use --blkio-weight, which applies to all disks"),
    "devicecgrouprules": ("--device-cgroup-rule", "name the devices themselves, with --device"),
    "links": (
        "--link",
        "run `docker network create NET`, and start both containers with --network NET; they then reach each other by "
        "name, or by a --network-alias",
    ),
    "volumesfrom": ("--volumes-from", "name the volumes with -v"),
    "utsmode": ("--uts", "set the name with --hostname"),
    "cgroupnsmode": ("--cgroupns", _OUT),
    "domainname": ("--domainname", "write the whole name with --hostname"),
    "linklocalips": ("--link-local-ip", _OUT),
    "macaddress": ("--mac-address", "it is derived from the IP address, so --ip makes it fixed"),
    "maskedpaths": ("--security-opt systempaths=unconfined", _OUT),
}
"""The flag of `docker run` for some fields, and what to use instead."""

_CPU_US_MIN, _PERIOD_US_MAX = 1_000, 1_000_000  # the kernel's bounds
_QUOTA_US_MAX = 10**12  # so that it fits into 64 bits as billionths of a CPU


def refuse(problems: Iterable[str]) -> None:
    """Raise `InvalidArgument` with all problems, if there are any."""
    if text := "; ".join(dict.fromkeys(problems)):
        raise InvalidArgument(text)


def refusals(sent: Mapping[str, Any], unsupported: Collection[str]) -> Iterator[str]:
    """Yield a message for each of the `unsupported` fields that asks for something."""
    for name, value in sent.items():
        key = name.lower()
        asks = _has_value(value) or (key, value) == ("maskedpaths", [])  # which means: mask none
        if asks and key in unsupported and value != _AS_IT_IS.get(key):
            flag, advice = _REFUSED.get(key, ("", _OUT))
            yield f"{name}{f' ({flag})' if flag else ''} is not supported: {advice}"


def _has_value(value: Any) -> bool:
    return any(map(_has_value, value.values())) if isinstance(value, dict) else bool(value)  # pyright: ignore


def cpu_refusals(nano_cpus: int, quota_us: int, period_us: int) -> Iterator[str]:
    """Yield what is wrong with a limit on the processor."""
    if nano_cpus and (quota_us > 0 or period_us):
        yield "NanoCpus (--cpus) cannot be combined with CpuQuota or CpuPeriod: leave out one of them"
    if period_us and not _CPU_US_MIN <= period_us <= _PERIOD_US_MAX:
        yield f"CpuPeriod (--cpu-period) {period_us} is out of range: use {_CPU_US_MIN} to {_PERIOD_US_MAX}"
    if quota_us > 0 and not _CPU_US_MIN <= quota_us <= _QUOTA_US_MAX:
        yield f"CpuQuota (--cpu-quota) {quota_us} is out of range: use {_CPU_US_MIN} to {_QUOTA_US_MAX}, or -1"
