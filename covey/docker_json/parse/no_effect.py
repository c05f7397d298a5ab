"""Warnings for the parts of a request that are accepted, but have no effect.

Earlier releases took all of these, so they cannot be refused like the fields in `unsupported`.
"""

from collections.abc import Iterator
from typing import Any

from covey.derived.container_limits import CPU_SHARES_DEFAULT, with_limits
from covey.feature_level import CONTAINER_LIMITS
from covey.model.specs import ServiceSpec

from .decode import decode
from .one_offs import DEFAULT_NETWORKS


def of_container(body: bytes) -> Iterator[str]:
    """Yield the warnings for `POST /containers/create`."""
    sent = decode(body, dict[str, Any])
    host, endpoints = _get(sent, "HostConfig"), _get(sent, "NetworkingConfig", "EndpointsConfig") or {}
    yield from _of_resources(host)
    yield from _of_mounts(host, "ReadOnlyForceRecursive")
    if _get(host, "ReadonlyPaths") == [] and not _get(host, "Privileged"):
        yield _warning("an empty ReadonlyPaths", "/proc/sys and the like stay read-only")
    yield from _unsupported(host, "Annotations", "StorageOpt")  # they are refused unless all values are empty
    for request in _get(host, "DeviceRequests") or ():
        if _get(request, "Options") or _get(request, "Capabilities") not in (None, [], [["gpu"]]):
            yield _warning("an option or capability of --gpus", "the node's CDI files configure GPUs")
    for name, endpoint in endpoints.items():
        yield from _unsupported(endpoint, "DriverOpts")
        if name in DEFAULT_NETWORKS and _get(endpoint, "Aliases"):
            yield _warning("an alias on the network bridge", "create a network, and use --network")
    networks = {_get(host, "NetworkMode") or "", *endpoints} - {"none", *DEFAULT_NETWORKS}
    if networks and _get(sent, "NetworkDisabled"):
        yield _warning(f"the network {min(networks)}", "NetworkDisabled is set")


def of_update(body: bytes) -> Iterator[str]:
    """Yield the warnings for `POST /containers/ID/update`."""
    return _of_resources(decode(body, dict[str, Any]))


def of_service(body: bytes) -> Iterator[str]:
    """Yield the warnings for the spec of a service."""
    task = _get(decode(body, dict[str, Any]), "TaskTemplate")
    container, resources = _get(task, "ContainerSpec"), _get(task, "Resources")
    if _get(container, "OpenStdin") and not _get(container, "TTY"):
        yield _warning("OpenStdin", "services have no stdin; use TTY if the program needs a terminal")
    yield from _of_mounts(container, "ReadOnlyForceRecursive", "CreateMountpoint")
    yield from _of_resources(resources)
    yield from _unsupported(resources, "SwapBytes")


def without_newer_limits(spec: ServiceSpec, level: int) -> tuple[ServiceSpec, tuple[str, ...]]:
    """Leave out the limits that a cluster of this feature level took without storing them. Also returns warnings."""
    if level >= CONTAINER_LIMITS.level:
        return spec, ()
    limits = spec.task.resources.limits
    shares = 0 if limits.cpu_shares == CPU_SHARES_DEFAULT else limits.cpu_shares
    warning = _warning("MemorySwap (--memory-swap)", "upgrade all managers, then set it with `docker update`")
    return with_limits(spec, cpu_shares=shares, swap_bytes=0), (warning,) if limits.swap_bytes else ()


def _of_resources(resources: object) -> Iterator[str]:
    if _get(resources, "MemorySwappiness") not in (None, -1):
        yield _warning(
            "MemorySwappiness (--memory-swappiness)", "to prevent swapping, set only a memory limit"
        )
    yield from _unsupported(resources, "KernelMemory")


def _of_mounts(owner: object, *bind_options: str) -> Iterator[str]:
    for mount in _get(owner, "Mounts") or ():
        others = ("ImageOptions", *(() if str(_get(mount, "Type")).lower() == "tmpfs" else ("TmpfsOptions",)))
        for text in (*_unsupported(_get(mount, "BindOptions"), *bind_options), *_unsupported(mount, *others)):
            yield f"mount {_get(mount, 'Target')}: {text}"


def _unsupported(owner: object, *names: str) -> Iterator[str]:
    return (_warning(name, "it is not supported; leave it out") for name in names if _get(owner, name))


def _warning(what: str, advice: str) -> str:
    return f"{what} has no effect: {advice}"


def _get(value: Any, *path: str) -> Any:
    """Return a nested field, or None. As in Go, the case of names does not matter."""
    for name in path:
        fields: Any = value if isinstance(value, dict) else {}
        value = {key.lower(): each for key, each in fields.items()}.get(name.lower())
    return value
