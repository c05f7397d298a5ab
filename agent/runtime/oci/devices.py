"""Looks up a container's devices and disks on this host, each time a container is created: their numbers can change.

It blocks, and raises `InvalidArgument` with a remedy for what the host does not have.
"""

import os
import stat
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from msgspec.structs import replace

from agent.runtime.runtime import Container
from covey.errors import InvalidArgument
from covey.model.containers.node_access import is_cdi_name
from covey.model.specs import ContainerSpec, Device

from .cdi import WRITE_AGAIN, CdiEdits, CdiMount, CdiNode, find_edits
from .host_info import HostInfo
from .spec import BoundMount, DeviceEdits, DeviceNode
from .users import ContainerUser

# Each container has its own of these, and those of the host would hide them.
_OWN = frozenset(
    f"/dev/{name}" for name in ("console", "fd", "mqueue", "ptmx", "pts", "shm", ".lxc", ".lxd-mounts")
)
_HOOKS = ("prestart", "createRuntime", "createContainer", "startContainer", "poststart", "poststop")
_ELSEWHERE = "or constrain the service to nodes that have it"


def find_devices(container: Container, user: ContainerUser, cdi_dirs: Sequence[str]) -> DeviceEdits:
    """Return what its devices add to a container. A privileged one gets all of the host."""
    found = DeviceEdits()
    if container.spec.privileged:
        found.nodes.update((node.path, node) for node in _nodes_below("/dev", "/dev", "rwm"))
    names = [each.source for each in container.devices if is_cdi_name(each.source)]
    for file, edits in find_edits(names, cdi_dirs):
        _add_edits(found, file, edits, user)
    for device in container.devices:
        if device.source not in names:
            found.nodes.update((node.path, node) for node in _nodes_of(device))
    return found


def check_cdi_devices(names: Sequence[str], cdi_dirs: Sequence[str]) -> None:
    """Raise what `find_devices` would for a container with these."""
    for file, edits in find_edits(names, cdi_dirs):
        _add_edits(DeviceEdits(), file, edits, ContainerUser(0, 0))


def _nodes_of(device: Device) -> list[DeviceNode]:
    source, target, access = device.source, device.key, device.permissions or "rwm"
    status = _status(source)
    if status is None:
        raise InvalidArgument(
            f"device {source} does not exist on this node; attach it or load its driver, {_ELSEWHERE}"
        )
    if stat.S_ISDIR(status.st_mode):
        if nodes := list(_nodes_below(os.path.realpath(source), target, access)):
            return nodes
        raise InvalidArgument(
            f"directory {source} has no devices on this node; name the devices, {_ELSEWHERE}"
        )
    if node := _node(status, target, access):
        return [node]
    raise InvalidArgument(f"{source} is not a device on this node; use a bind mount for other files")


def _nodes_below(directory: str, target: str, access: str) -> Iterator[DeviceNode]:
    """Yield the devices in a directory and below. Links are not followed."""
    with suppress(FileNotFoundError):  # devices come and go meanwhile
        for name in sorted(os.listdir(directory)):
            source, inside = f"{directory}/{name}", f"{target}/{name}"
            if source in _OWN:
                continue
            with suppress(FileNotFoundError):
                status = os.lstat(source)
                if stat.S_ISDIR(status.st_mode):
                    yield from _nodes_below(source, inside, access)
                elif node := _node(status, inside, access):
                    yield node


def _status(path: str) -> os.stat_result | None:
    """What a path leads to; None if it leads to nothing."""
    try:
        return os.stat(path)
    except (OSError, ValueError):
        return None


def _node(status: os.stat_result, target: str, access: str) -> DeviceNode | None:
    kind = {stat.S_IFCHR: "c", stat.S_IFBLK: "b"}.get(stat.S_IFMT(status.st_mode))
    if kind is None:
        return None
    major, minor = os.major(status.st_rdev), os.minor(status.st_rdev)
    return DeviceNode(
        target, kind, major, minor, stat.S_IMODE(status.st_mode), status.st_uid, status.st_gid, access
    )


def _add_edits(found: DeviceEdits, file: Path, edits: CdiEdits, user: ContainerUser) -> None:
    for key, value in (("intelRdt", edits.intel_rdt), ("netDevices", edits.net_devices)):
        if value:
            raise InvalidArgument(
                f"CDI file {file} has {key}, which Covey does not apply; remove it from the file"
            )
    found.nodes.update((node.path, _cdi_node(file, node, user)) for node in edits.device_nodes)
    found.mounts.update((mount.container_path, _cdi_mount(file, mount)) for mount in edits.mounts)
    found.env.extend(edits.env)
    found.groups.extend(gid for gid in (*edits.additional_gids, *edits.specified_gids) if gid)
    for hook in edits.hooks:
        if hook.hook_name not in _HOOKS:
            raise InvalidArgument(f"CDI file {file} has the unknown hook {hook.hook_name!r}; {WRITE_AGAIN}")
        # The program of this one is in the container.
        if hook.hook_name != "startContainer" and not os.path.exists(hook.path):
            raise _stale(file, f"{hook.path} does not exist")
        entry = {"path": hook.path, "args": hook.args, "env": hook.env, "timeout": hook.timeout}
        found.hooks.setdefault(hook.hook_name, []).append({key: each for key, each in entry.items() if each})


def _cdi_node(file: Path, wanted: CdiNode, user: ContainerUser) -> DeviceNode:
    """Return a device of a CDI file. Unless that names an owner, a user other than root owns it."""
    source = wanted.host_path or wanted.path
    access = "" if wanted.permissions == "none" else wanted.permissions or "rwm"
    if status := _status(source):
        node = _node(status, wanted.path, access)
        if node is None:
            raise _stale(file, f"{source} is not a device")
        if wanted.major and (wanted.major, wanted.minor) != (node.major, node.minor):
            raise _stale(file, f"{source} is {node.major}:{node.minor}, not {wanted.major}:{wanted.minor}")
    elif wanted.type in ("b", "c") and wanted.major and not wanted.host_path:  # the file says all about it
        node = DeviceNode(wanted.path, wanted.type, wanted.major, wanted.minor, 0o666, 0, 0, access)
    else:
        raise _stale(file, f"{source} does not exist")
    return replace(
        node,
        mode=node.mode if wanted.file_mode is None else stat.S_IMODE(wanted.file_mode & 0o7777),
        uid=(user.uid or node.uid) if wanted.uid is None else wanted.uid,
        gid=(user.gid or node.gid) if wanted.gid is None else wanted.gid,
    )


def _cdi_mount(file: Path, mount: CdiMount) -> BoundMount:
    binds = {"bind", "rbind"}.intersection(mount.options)
    if mount.type not in ("", "bind") and not binds:
        return BoundMount(mount.container_path, mount.type, mount.host_path, mount.options)
    if not os.path.exists(mount.host_path):
        raise _stale(file, f"{mount.host_path} does not exist")
    return BoundMount(
        mount.container_path, "bind", mount.host_path, (*mount.options, *(() if binds else ("bind",)))
    )


def _stale(file: Path, what: str) -> InvalidArgument:
    return InvalidArgument(
        f"CDI file {file} is out of date on this node: {what}; load the driver, or {WRITE_AGAIN}"
    )


def block_io(spec: ContainerSpec, host: HostInfo) -> dict[str, object]:
    """Return `blockIO` of the OCI specification. A weight is left out where the kernel has none."""
    found: dict[str, object] = (
        {"weight": spec.blkio_weight} if spec.blkio_weight and "io weight" in host.limits else {}
    )
    for key, rates in (
        ("throttleReadBpsDevice", spec.device_read_bps),
        ("throttleWriteBpsDevice", spec.device_write_bps),
        ("throttleReadIOPSDevice", spec.device_read_iops),
        ("throttleWriteIOPSDevice", spec.device_write_iops),
    ):
        if rates and "io" not in host.limits:
            raise InvalidArgument(
                "this node cannot limit disk I/O; use a kernel with CONFIG_BLK_DEV_THROTTLING, or remove the limit"
            )
        if rates:
            found[key] = [{**_disk(each.path), "rate": each.rate} for each in rates]
    return found


def _disk(path: str) -> dict[str, int]:
    """Return the numbers of a disk. The kernel limits only whole ones."""
    node = _node(status, path, "") if (status := _status(path)) else None
    if node is None or node.type != "b":
        raise InvalidArgument(
            f"{path} is not a disk of this node; limit one that `lsblk` lists, {_ELSEWHERE}"
        )
    known = Path(f"/sys/dev/block/{node.major}:{node.minor}")
    if (known / "partition").exists():
        raise InvalidArgument(
            f"{path} is a partition; limit its whole disk, /dev/{known.resolve().parent.name}"
        )
    return {"major": node.major, "minor": node.minor}
