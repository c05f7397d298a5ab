"""Objects as readers of the change feed see them. Pure."""

from typing import Any

from msgspec.structs import replace

from covey.model.objects import (
    BackupSeries,
    Binding,
    Cluster,
    ClusterImage,
    Endpoint,
    FileContent,
    JoinSecrets,
    Network,
    Node,
    NotificationReceiver,
    Object,
    Release,
    Revision,
    RouteAuthority,
    RouteCertificate,
    Service,
    SpareCopy,
    StoredFile,
    SwitchRecord,
    Task,
    UnlockKeys,
    Volume,
    VolumeLocation,
)
from covey.model.specs import RegistryAuth
from covey.v1 import control_pb2 as pb
from covey.wire.codec import message_fields
from manager.control.services.details import without_credentials
from manager.store.transaction import Change

HIDDEN_KINDS = (
    FileContent,
    NotificationReceiver,
    VolumeLocation,
    ClusterImage,
    RouteAuthority,
    RouteCertificate,
    BackupSeries,
    Release,
    SpareCopy,
    SwitchRecord,
    Volume,
    Binding,
)
"""What the feed leaves out: the data of secrets and configs, keys, and kinds that released readers cannot skip."""


def visible_change(change: Change) -> dict[str, Any]:
    """Convert a change, to the fields of an `ObjectChange`."""
    sides = {"before": change.before, "after": change.after}
    return {name: _visible_fields(item) for name, item in sides.items() if item is not None}


def visible(item: Object) -> pb.StoredObject:
    """Convert an object, without credentials and keys."""
    return pb.StoredObject(**_visible_fields(item))


def _visible_fields(item: Object) -> dict[str, Any]:
    """Return the fields of a `StoredObject`. protobuf would copy finished messages, which takes as long again."""
    match item:
        case Cluster():
            logins = tuple(
                replace(each, auth=RegistryAuth(each.auth.username)) for each in item.registry_logins
            )
            shown = replace(_without_root_keys(item), join_secrets=JoinSecrets(), registry_logins=logins)
            return {"cluster": message_fields(replace(shown, unlock_keys=UnlockKeys()))}
        case Node():
            return {"node": message_fields(item)}
        case Service():
            return {"service": message_fields(item)}
        case Revision():
            return {"revision": message_fields(replace(item, spec=without_credentials(item.spec)))}
        case Task():
            return {"task": message_fields(item)}
        case Network():
            return {"network": message_fields(item)}
        case Endpoint():
            return {"endpoint": message_fields(item)}
        case StoredFile():
            return {"file": message_fields(item)}
        case (
            FileContent()
            | NotificationReceiver()
            | VolumeLocation()
            | ClusterImage()
            | RouteAuthority()
            | RouteCertificate()
            | BackupSeries()
            | Release()
            | SpareCopy()
            | SwitchRecord()
            | Volume()
            | Binding()
        ):
            raise AssertionError("the hidden kinds are left out")


def _without_root_keys(cluster: Cluster) -> Cluster:
    rotation = cluster.root_rotation
    rotation = replace(
        rotation,
        next_root=rotation.next_root and replace(rotation.next_root, key_pem=""),
        former_roots=tuple(replace(root, key_pem="") for root in rotation.former_roots),
    )
    return replace(cluster, root_ca=replace(cluster.root_ca, key_pem=""), root_rotation=rotation)
