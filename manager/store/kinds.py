"""The kinds of objects the store keeps, and the number each has on disk."""

from typing import Any, TypeVar

from covey.model.objects import (
    BackupSeries,
    Binding,
    Cluster,
    ClusterImage,
    Endpoint,
    FileContent,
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
    Volume,
    VolumeLocation,
)

T = TypeVar("T", bound=Object)
ObjectKind = type[Any]  # the class of an object, where which one does not matter

# Never change a number: logs and snapshots contain them. A new kind takes the next one.
TAGS: dict[ObjectKind, int] = {
    Cluster: 1,
    Node: 2,
    Service: 3,
    Revision: 4,
    Task: 5,
    Network: 6,
    Endpoint: 7,
    StoredFile: 8,
    FileContent: 9,
    VolumeLocation: 10,
    ClusterImage: 11,
    RouteAuthority: 12,
    RouteCertificate: 13,
    BackupSeries: 14,
    NotificationReceiver: 15,
    Release: 16,
    SpareCopy: 17,
    SwitchRecord: 18,
    Volume: 19,
    Binding: 20,
}
KIND_OF_TAG: dict[int, ObjectKind] = {tag: kind for kind, tag in TAGS.items()}


def kind_name(kind: ObjectKind) -> str:
    """Give the name of a kind for people: `service`."""
    return kind.__name__.lower()
