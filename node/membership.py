"""What a host stores about its cluster, in addition to its certificate: `STATE/node.json`.

Where its addresses come from is in `STATE/interfaces.json`, because earlier releases refuse a record with other fields.
`STATE/leaving` exists while the host is leaving. It is written first and removed last.
"""

from pathlib import Path

import msgspec
from msgspec.structs import replace

from covey import limits
from covey.errors import Corrupt
from covey.identity import NodeIdentity, node_identity
from covey.io import files
from covey.io.cleanup import logged_cleanup
from covey.io.trees import remove_tree
from covey.model.address import join_host_port
from covey.model.cluster import bootstrap
from covey.model.nodes.node_config import UPGRADE_BACKUP, NodeConfig
from covey.model.nodes.refused_nodes import CLONE_FILE
from covey.trash.folders import TrashFolders

from .addresses import ALL_ADDRESSES
from .settings import DaemonSettings

_RECORD = "node.json"
_INTERFACES = "interfaces.json"
_IN_INTERFACES = ("advertise_interface", "data_interface", "advertise_is_local")
_ONLY_IF_SET = ("listen_address", "control_port", "local_data_address")  # earlier releases cannot read them
# Those of release 0.3.0. Its processes refuse further fields, so these are written only if they are set.
_CONFIG_FIELDS_ALWAYS_WRITTEN = 42
_LEAVING = "leaving"
_ASIDE = "manager.removed"  # see manager/group/bootstrap/archive_state.py


class HostMembership(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The addresses of a node, as in `NodeConfig`. `managers` are control addresses, `host:port`.

    `advertise_interface` and `data_interface` are the interfaces whose addresses the node follows, if any.
    """

    format: int = 1
    cluster_id: str = ""
    advertise_address: str = ""
    data_address: str = ""
    managers: tuple[str, ...] = ()
    vxlan_port: int = limits.vxlan_port
    listen_address: str = ALL_ADDRESSES
    control_port: int = limits.control_port
    local_data_address: str = ""
    advertise_interface: str = ""
    data_interface: str = ""
    advertise_is_local: bool = False

    @property
    def control_address(self) -> str:
        """Where other nodes reach this one while it is a manager."""
        return join_host_port(self.advertise_address, self.control_port)

    @property
    def source_address(self) -> str:
        """The address of this host from which it sends overlay traffic."""
        return self.local_data_address or self.data_address


def save(state: Path, membership: HostMembership) -> None:
    """Write the record. This must happen before the certificate is saved."""
    values, defaults = msgspec.to_builtins(membership), msgspec.to_builtins(HostMembership())
    interfaces = {name: values.pop(name) for name in _IN_INTERFACES}
    values = {
        name: each for name, each in values.items() if name not in _ONLY_IF_SET or each != defaults[name]
    }
    for name, content in ((_INTERFACES, interfaces), (_RECORD, values)):
        files.write_atomic(state / name, msgspec.json.format(msgspec.json.encode(content)))


def load(state: Path, *, with_key: bool = True) -> tuple[HostMembership, NodeIdentity] | None:
    """Read the record, or return None if the host is not in a cluster. Raises `Corrupt` with the name of the file."""
    identity = (node_identity.load if with_key else node_identity.load_without_key)(identity_dir(state))
    if identity is None:
        return None
    path = state / _RECORD
    try:
        membership = msgspec.json.decode(path.read_bytes(), type=HostMembership)
        if (path := state / _INTERFACES).exists():
            found = msgspec.json.decode(path.read_bytes(), type=HostMembership)
            membership = replace(membership, **{name: getattr(found, name) for name in _IN_INTERFACES})
    except (FileNotFoundError, msgspec.DecodeError) as error:
        raise Corrupt(
            f"{path}: cannot read the file ({error}); restore it from a backup, or run `covey leave --force`"
        ) from error
    if membership.cluster_id != identity.identity.cluster_id:
        raise Corrupt(
            f"{state / _RECORD} belongs to cluster {membership.cluster_id}, but the certificate to "
            f"{identity.identity.cluster_id}; restore both from the same backup, or run `covey leave --force`"
        )
    return membership, identity


def identity_dir(state: Path) -> Path:
    """The directory of the key and the certificates."""
    return state / "identity"


def begin_leave(state: Path) -> None:
    """Mark that this host is leaving, durably."""
    files.write_atomic(state / _LEAVING, b"")


def is_leaving(state: Path) -> bool:
    """Return whether a leave has started and is not complete."""
    return (state / _LEAVING).exists()


def forget(state: Path, run: Path) -> None:
    """Delete everything that makes this host a node. Images and volumes stay, because they belong to the host.

    The files of one-off tasks and standby copies go to the trash, and stay there until the user deletes them.

    The tasks must have been removed, so that nothing is mounted in these directories.
    """
    node_identity.delete(identity_dir(state))
    for folder in ("manager", _ASIDE, "agent"):
        with logged_cleanup(state / folder):
            _remove_state(state / folder)
    TrashFolders(state).pin_containers(state / "kept", "leave")
    with logged_cleanup("the standby copies"):
        from agent.volumes.io.snapshot_folders import pin_standbys  # late, to keep coveyd small

        pin_standbys(state, "leave")
    files.remove(bootstrap.path_in(state))
    files.remove(state / _RECORD)
    files.remove(state / _INTERFACES)
    for name in ("node.json", "manager.sock", "dns.sock", CLONE_FILE):
        files.remove(run / name)
    files.remove(state / _LEAVING)


def clone_problem(run: Path) -> str:
    """Return why the managers refuse this host as a clone of its node; "" if they do not."""
    try:
        return (run / CLONE_FILE).read_text()
    except FileNotFoundError:
        return ""


def forget_manager(state: Path) -> None:
    """Durably delete a manager's data, because a worker must not have the cluster's state and keys.

    After a crash, the next start finds the rest of the data next to a worker's certificate, and deletes it.
    """
    for folder in (state / "manager", state / _ASIDE):
        if folder.exists():
            _remove_state(folder)
            files.sync_directory(state)
    forget_upgrade_backup(state)


def forget_upgrade_backup(state: Path) -> None:
    """Delete the backup of `covey cluster upgrade`. It outlasts a forced leave, which comes before its restore."""
    files.remove(state / UPGRADE_BACKUP)


def forget_removed_manager(state: Path) -> None:
    """Durably delete the files that a removed manager has set aside."""
    if (state / _ASIDE).exists():
        _remove_state(state / _ASIDE)
        files.sync_directory(state)


def _remove_state(folder: Path) -> None:
    """Remove a directory with keys, also if a part of it has its own disk. No container writes there."""
    if folder.is_symlink():  # removing only the link would hide that the keys are still there
        raise OSError(f"{folder} is a symbolic link; delete it and its target")
    remove_tree(folder, cross_mounts=True)


def host_config(settings: DaemonSettings) -> NodeConfig:
    """Return the configuration for the gateway. It has nothing about the cluster, which the gateway asks coveyd for."""
    return NodeConfig(**settings.for_processes())


def node_config(settings: DaemonSettings, membership: HostMembership, identity: NodeIdentity) -> NodeConfig:
    """Return the configuration for the node's processes."""
    return replace(
        host_config(settings),
        node_id=identity.identity.node_id,
        cluster_id=identity.identity.cluster_id,
        role=identity.identity.role,
        advertise_address=membership.advertise_address,
        data_address=membership.data_address,
        managers=membership.managers,
        vxlan_port=membership.vxlan_port,
        listen_address=membership.listen_address,
        control_port=membership.control_port,
        local_data_address=membership.local_data_address,
        advertise_is_local=membership.advertise_is_local,
    )


def write_config(config: NodeConfig) -> Path:
    """Write `RUN/node.json`, or `RUN/host.json` for a configuration without a node, and return its path."""
    path = config.run / ("node.json" if config.node_id else "host.json")
    values, fields = msgspec.to_builtins(config), msgspec.structs.fields(config)
    for field in fields[_CONFIG_FIELDS_ALWAYS_WRITTEN:]:
        if getattr(config, field.name) == field.default:
            del values[field.name]
    files.write_atomic(path, msgspec.json.format(msgspec.json.encode(values)))
    return path
