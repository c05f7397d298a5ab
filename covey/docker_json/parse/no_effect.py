"""The warning for the parts of a request that are accepted, but have no effect.

None of these protects anything. Those that do are honoured, or refused by `unsupported`.
"""

from collections.abc import Iterable, Iterator
from typing import Any

from .decode import decode
from .one_offs import DEFAULT_NETWORKS


def of_container(body: bytes) -> tuple[str, ...]:
    """Return the warning for `POST /containers/create`, if there is one."""
    return _one_line(_of_container(decode(body, dict[str, Any])))


def of_update(body: bytes) -> tuple[str, ...]:
    """Return the warning for `POST /containers/ID/update`, if there is one."""
    return _one_line(_of_resources(decode(body, dict[str, Any])))


def of_service(body: bytes) -> tuple[str, ...]:
    """Return the warning for the spec of a service, if there is one."""
    return _one_line(_of_task(_get(decode(body, dict[str, Any]), "TaskTemplate")))


def _one_line(parts: Iterable[str]) -> tuple[str, ...]:
    text = "; ".join(dict.fromkeys(parts))
    return (f"these have no effect: {text}",) if text else ()


def _of_container(sent: object) -> Iterator[str]:
    host, endpoints = _get(sent, "HostConfig"), _get(sent, "NetworkingConfig", "EndpointsConfig") or {}
    yield from _of_resources(host)
    yield from _of_mounts(host)
    if _get(host, "ReadonlyPaths") == [] and not _get(host, "Privileged"):
        yield "an empty ReadonlyPaths (/proc/sys and the like stay read-only)"
    yield from _given(host, "Annotations", "StorageOpt")  # they are refused unless all values are empty
    for request in _get(host, "DeviceRequests") or ():
        if _get(request, "Options") or _get(request, "Capabilities") not in (None, [], [["gpu"]]):
            yield "options and capabilities of --gpus (the node's CDI files configure GPUs)"
    for name, endpoint in endpoints.items():
        yield from _given(endpoint, "DriverOpts")
        if name in DEFAULT_NETWORKS and _get(endpoint, "Aliases"):
            yield "an alias on the network bridge (create a network, and use --network)"
    networks = {_get(host, "NetworkMode") or "", *endpoints} - {"none", *DEFAULT_NETWORKS}
    if networks and _get(sent, "NetworkDisabled"):
        yield f"the network {min(networks)} (NetworkDisabled is set)"


def _of_task(task: object) -> Iterator[str]:
    container, resources = _get(task, "ContainerSpec"), _get(task, "Resources")
    if _get(container, "OpenStdin") and not _get(container, "TTY"):
        yield "OpenStdin (services have no stdin; use TTY if the program needs a terminal)"
    yield from _of_mounts(container, "CreateMountpoint")
    yield from _of_resources(resources)
    yield from _given(resources, "SwapBytes")


def _of_resources(resources: object) -> Iterator[str]:
    if _get(resources, "MemorySwappiness") not in (None, -1):
        yield "MemorySwappiness or --memory-swappiness (to prevent swapping, set only a memory limit)"
    yield from _given(resources, "KernelMemory")


def _of_mounts(owner: object, *bind_options: str) -> Iterator[str]:
    for mount in _get(owner, "Mounts") or ():
        others = ("ImageOptions", *(() if str(_get(mount, "Type")).lower() == "tmpfs" else ("TmpfsOptions",)))
        bind, target = _get(mount, "BindOptions"), _get(mount, "Target")
        yield from (
            f"{name} of mount {target}" for name in (*_given(bind, *bind_options), *_given(mount, *others))
        )
        if _get(mount, "ReadOnly") and _get(bind, "ReadOnlyNonRecursive"):
            yield f"bind-recursive=writable of mount {target} (to write to a file system below, mount it too)"


def _given(owner: object, *names: str) -> Iterator[str]:
    return (name for name in names if _get(owner, name))


def _get(value: Any, *path: str) -> Any:
    """Return a nested field, or None. As in Go, the case of names does not matter."""
    for name in path:
        fields: Any = value if isinstance(value, dict) else {}
        value = {key.lower(): each for key, each in fields.items()}.get(name.lower())
    return value
