"""Builds what a release up to 0.8.0 stored about volumes, on the nodes `a`, `b` and `c`."""

from typing import Any

from msgspec.structs import replace

from covey.derived.migration.records import migrated
from covey.model.objects import (
    Binding,
    Cluster,
    Meta,
    Node,
    NodeDescription,
    NodeStatus,
    Object,
    Revision,
    Service,
    Standby,
    Task,
    TaskStatus,
    Volume,
    VolumeClaim,
    VolumeLocation,
    location_id,
)
from covey.model.specs import ContainerSpec, Mount, Placement, ServiceMode, ServiceSpec, TaskSpec
from covey.model.states import MountKind, NodeState, ServiceModeKind, TaskState
from manager.store.tables import Tables

DATA = Mount(MountKind.VOLUME, "data", "/data")


class OldRecords:
    """The objects of a store at feature level 8. Services have their names as ids."""

    def __init__(self, **cluster: Any) -> None:
        self._objects = dict[tuple[type, str], Object]()
        self.put(Cluster("cluster", **{"feature_level": 8} | cluster))
        for name in "abc":
            self.node(name)

    def put(self, item: Object) -> None:
        age = len(self._objects) + 1
        self._objects[type(item), item.id] = replace(item, meta=Meta(age, age))

    def node(self, name: str, state: NodeState = NodeState.READY) -> None:
        self.put(Node(name, description=NodeDescription(hostname=f"host-{name}"), status=NodeStatus(state)))

    def service(
        self,
        name: str,
        *mounts: Mount,
        replicas: int = 1,
        kind: ServiceModeKind = ServiceModeKind.REPLICATED,
        placement: Placement | None = None,
        one_off: Any = None,
        **fields: Any,
    ) -> None:
        task = TaskSpec(
            container=ContainerSpec(image="app", mounts=mounts or (DATA,)), placement=placement or Placement()
        )
        spec = ServiceSpec(name, task=task, mode=ServiceMode(kind, replicas), one_off=one_off)
        self.put(Revision(name, service_id=name, spec=spec))
        self.put(Service(name, name=name, revision_id=name, **fields))

    def task(self, service: str, node: str, slot: int = 1, state: TaskState = TaskState.RUNNING) -> None:
        desired = TaskState.SHUTDOWN if state.terminal else TaskState.RUNNING
        id = f"task{len(self._objects)}"
        self.put(Task(id, Meta(), service, service, slot, node, desired, TaskStatus(state)))

    def copy(self, node: str, *slots: str, name: str = "data", **fields: Any) -> None:
        """Add a reported copy with data, which slots like `db.1` claim."""
        claims = tuple(VolumeClaim(each.partition(".")[0], int(each.partition(".")[2])) for each in slots)
        values: dict[str, Any] = {"reported": True, "used": True, "claims": claims} | fields
        self.put(VolumeLocation(location_id(node, name), name=name, node_id=node, **values))

    def standby(self, source: str, node: str, **fields: Any) -> None:
        standby = Standby(source, **fields)
        self.put(VolumeLocation(f"{source}.data:standby", name="data", node_id=node, standby=standby))

    def database(self, node: str = "a", **fields: Any) -> None:
        """Add the service `db`, which runs on its copy."""
        self.service("db")
        self.task("db", node)
        self.copy(node, "db.1", **fields)

    def tables(self) -> Tables:
        return Tables(1_000, self._objects.values())

    def result(self) -> Tables:
        """Return the store after the whole migration."""
        return Tables(1_000, migrated(self._objects.values()))


def volume_on(view: Tables, node: str, name: str = "data") -> Volume:
    (found,) = (each for each in view.all(Volume) if (each.home, each.name) == (node, name))
    return found


def homes(view: Tables, name: str = "data") -> dict[str, str]:
    """Map the owner of each binding of a name to the home of its volume."""
    volumes = {each.id: each for each in view.all(Volume)}
    return {each.owner: volumes[each.volume_id].home for each in view.all(Binding) if each.name == name}
