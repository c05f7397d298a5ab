"""Volumes as users describe them, with the options of Docker's driver `local`. Pure."""

import re
from collections.abc import Iterable, Mapping

from covey import limits

from .objects import Node, Task
from .specs import Mount, ServiceSpec
from .states import MountKind, ServiceModeKind

VANISHED, REPLACED, UNMOUNTED = "vanished", "replaced", "unmounted"  # the faults of a volume
ANONYMOUS_LABEL = "com.docker.volume.anonymous"
"""Docker's label for volumes that were created without a name."""
FOLDERS_LABEL = "covey.stack.folders"
"""Has the targets of the bind mounts that tie the tasks of a service to their nodes, with colons between them."""
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,254}")
_BIND = {"bind", "rbind"}
_SHARED_TYPES = frozenset(
    """
    9p afs beegfs ceph cifs davfs fuse gfs2 glusterfs gpfs lustre nfs nfs4 ocfs2 ramfs smb3 smbfs tmpfs virtiofs
    """.split()
)


def is_volume_name(text: str) -> bool:
    """Tell whether a node can have a volume of this name."""
    return bool(_NAME.fullmatch(text))


def is_shared(file_system: str) -> bool:
    """Tell whether a type of file system keeps its files on a server or in memory, and so on no node's disk.

    Those of FUSE (`fuse.glusterfs`) count as such, since nearly all of them reach a server.
    """
    return file_system.partition(".")[0] in _SHARED_TYPES


def is_in_memory(file_system: str) -> bool:
    """Tell whether a type of file system loses its files at each reboot."""
    return file_system in ("tmpfs", "ramfs")


def bound_directory(options: Mapping[str, str]) -> str:
    """Return the directory of the host that the options of a volume bind; empty if they bind none."""
    return options.get("device", "") if mounted_type(options) == "none" else ""


def mounted_type(options: Mapping[str, str]) -> str:
    """Return the type of file system that the options of a volume mount. That of a bind is `none`, whatever they say."""
    return "none" if _BIND.intersection(options.get("o", "").split(",")) else options.get("type", "")


def options_text(options: Mapping[str, str]) -> str:
    """Describe a volume's options for a message. Only type and device are shown, as the others may have passwords."""
    if not options:
        return "no options"
    return f"type={options.get('type', '')} and device={options.get('device', '')}"


def local_mounts(spec: ServiceSpec) -> tuple[Mount, ...]:
    """Return the mounts of volumes that keep their data on a node from one task to the next, as far as the spec says."""
    return tuple(
        mount
        for mount in spec.task.container.mounts
        if mount.kind is MountKind.VOLUME
        and mount.source
        and not is_shared(mounted_type(mount.volume_options))
        and not is_of_one_task(mount)
    )


def member_mounts(spec: ServiceSpec) -> tuple[Mount, ...]:
    """Return the writable local volumes that the user has named by the slot. Compose's anonymous ones do not count."""
    named = (each for each in local_mounts(spec) if not each.read_only and ANONYMOUS_LABEL not in each.labels)
    return tuple(each for each in named if _uses(each, ".Task.Slot"))


def has_members(spec: ServiceSpec) -> bool:
    """Tell whether each replica has a volume of its own, and so an identity, like a member of an etcd cluster.

    A *member* waits for its data like a single replica, and gets its last address again. A drain keeps it while another
    member is missing.
    """
    if not spec.task.container.mounts or spec.one_off is not None:
        return False
    return spec.mode.kind is ServiceModeKind.REPLICATED and bool(member_mounts(spec))


def folders_label(mounts: Iterable[Mount]) -> str:
    """Return the value of `FOLDERS_LABEL` for these bind mounts."""
    return ":".join(each.target for each in mounts)


def claimed_folders(spec: ServiceSpec) -> tuple[Mount, ...]:
    """Return the bind mounts that a Compose project keeps data in. `covey compose run` must get the services' ones."""
    if not (targets := spec.labels.get(FOLDERS_LABEL)) or spec.canary is not None:
        return ()
    binds = (
        each for each in spec.task.container.mounts if each.kind is MountKind.BIND and not each.read_only
    )
    return tuple(each for each in binds if f":{each.target}:" in f":{targets}:" and "{{" not in each.source)


def is_folder(name: str) -> bool:
    """Tell whether the name of a `Volume` is the path of a folder. No node reports those."""
    return name.startswith("/")


def writes_files(spec: ServiceSpec) -> bool:
    """Tell whether a task can write files that outlive it: in a named volume of any kind, or by a bind mount."""
    return any(mount.source and not mount.read_only for mount in spec.task.container.mounts)


def volume_name(mount: Mount, spec: ServiceSpec, task: Task, node: Node) -> str:
    """Return the name that the volume of a mount has for a task on a node."""
    if "{{" not in mount.source:
        return mount.source
    # Here, because every command imports this module, and few mounts have templates.
    from .templates import template

    return template.expand("mount source", mount.source, template.facts_of(spec, task, node))


def depends_on_node(mount: Mount) -> bool:
    """Tell whether the volume of a mount has another name on each node."""
    return _uses(mount, ".Node.")


def is_of_one_task(mount: Mount) -> bool:
    """Tell whether the volume of a mount has another name for each task."""
    return _uses(mount, ".Task.ID", ".Task.Name")


def is_common(mount: Mount) -> bool:
    """Tell whether the volume of a mount has the same name in all tasks of a service."""
    return not _uses(mount, ".Task.", ".Node.")


def writable_volumes(spec: ServiceSpec) -> list[Mount]:
    """Return the writable mounts of the volumes that a task passes on to its successor, also those on file servers."""
    named = (each for each in spec.task.container.mounts if each.kind is MountKind.VOLUME and each.source)
    return [each for each in named if not (each.read_only or is_of_one_task(each))]


def _uses(mount: Mount, *prefixes: str) -> bool:
    """Tell whether the source of a mount has a template for a field or label that begins like one of these."""
    if "{{" not in mount.source:
        return False
    from .templates import template  # as in `volume_name`

    parts = (each for each in template.parts("mount source", mount.source) if not isinstance(each, str))
    return any(
        (each.name if isinstance(each, template.Field) else each.of).startswith(prefixes) for each in parts
    )


def shown_options(options: Mapping[str, str]) -> dict[str, str]:
    """Hide the options of a volume but for its type and device. Each file system has its own words for a password."""
    return {name: value if name in ("type", "device") else "(hidden)" for name, value in options.items()}


def options_fault(options: Mapping[str, str]) -> tuple[str, str] | None:
    """Say what is wrong with the options of a volume: the value, and the problem with what to do. None if all is well."""
    for option, value in options.items():
        if option not in ("type", "device", "o") or "\0" in value:
            return option, "is not a volume option; use type, device and o"
        if len(value.encode()) > limits.volume_option_bytes_max:
            return option, f"has more than {limits.volume_option_bytes_max} bytes; use a shorter value"
    for option in ("type", "device"):
        if options and not options.get(option):
            example = "type=nfs, device=:/export and o=addr=10.1.0.9"
            return ", ".join(options), f"needs {option}, too; write it like {example}"
    kind, device = options.get("type"), options.get("device", "")
    if kind in ("none", "bind") and not _BIND.intersection(options.get("o", "").split(",")):
        return f"type={kind}", "needs o=bind, too"
    if mounted_type(options) == "none" and not device.startswith("/"):
        return f"device={device}", "is not an absolute path on the node, as o=bind needs"
    return None
