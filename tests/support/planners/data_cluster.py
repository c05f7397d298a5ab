"""A cluster of the planners with services that have volumes."""

from collections.abc import Callable
from typing import Any

from msgspec.structs import replace

from covey.feature_level import FEATURE_LEVEL
from covey.model.data_waits import awaits_data
from covey.model.objects import Binding, Cluster, Node, Task, Volume, binding_id
from covey.model.risks import Risk
from covey.model.specs import ClusterSpec, Mount, ServiceSpec
from covey.model.states import Availability, MountKind, TaskState, VolumeState
from manager.control.volumes.empty_start import start_empty
from manager.data_check.check import check_change, find_risks
from manager.store.draft import Draft
from manager.store.view import BY_PLACE
from tests.support.planners.planner_cluster import PlannerCluster
from tests.support.planners.scenario import FRESH, spec_with

NEW_CLUSTER = ClusterSpec()


def mount(source: str, **fields: Any) -> Mount:
    return Mount(MountKind.VOLUME, source, f"/mnt/{source[:2]}", **fields)


def with_mounts(spec: ServiceSpec, *mounts: Mount) -> ServiceSpec:
    return replace(spec, task=replace(spec.task, container=replace(spec.task.container, mounts=mounts)))


def with_constraints(spec: ServiceSpec, *constraints: str) -> ServiceSpec:
    placement = replace(spec.task.placement, constraints=constraints)
    return replace(spec, task=replace(spec.task, placement=placement))


class DataCluster(PlannerCluster):
    """Nodes a, b and c. Their agents report volumes, unless `agents` is the level of an older release."""

    def __init__(
        self, spec: ClusterSpec = NEW_CLUSTER, *, agents: int = FEATURE_LEVEL, **options: Any
    ) -> None:
        super().__init__(spec=spec, **options)
        for name in "abc":
            self.node(name, cpus=2, memory=1 << 30)
            self.describe(name, feature_level=agents)
        self.plan()

    def deploy(self, name: str = "db", words: str = "", *mounts: Mount, id: str = "") -> str:
        """Create a service, by default with the volume `data`, and let it start."""
        spec = with_mounts(spec_with(replace(FRESH, name=name), words.split()), *mounts or (mount("data"),))
        service_id = self.create(spec, id)
        self.run(1)
        return service_id

    def deploy_on_c(self, name: str = "db", words: str = "", *mounts: Mount) -> str:
        """Deploy a service whose only task gets node c, and make that the fullest node.

        The tasks that fill it cannot leave, so a drain of c lasts until its deadline. That is short.
        """
        self.only("c")
        service_id = self.deploy(name, words, *mounts)
        self.create(
            spec_with(replace(FRESH, name=f"load-{name}"), ["replicas=3", "constraint=node.hostname==c"])
        )
        self.run(1)
        self.set_node("c", deadline_s=0.2)
        self.only("a", "b", "c")
        assert self.where(service_id) == ["c"]
        return service_id

    def risks_of(self, change: Callable[[], object], **options: Any) -> list[Risk]:
        """Call a method that changes the cluster, with the check of data in its transactions. Returns the risks."""
        risks, write = list[Risk](), self.write

        def write_checked(unchecked: Callable[[Draft], object]) -> None:
            def both(draft: Draft) -> None:
                unchecked(draft)
                risks.extend(find_risks(draft))
                check_change(draft, **{"accepted": False, **options})

            write(both)

        self.write = write_checked
        try:
            change()
        finally:
            del self.write
        return risks

    def only(self, *names: str) -> None:
        """Pause all other nodes."""
        for node in list(self.tables.all(Node)):
            self.set_node(
                node.id, availability=Availability.ACTIVE if node.id in names else Availability.PAUSE
            )
        self.plan()

    def change(self, service_id: str, words: str) -> None:
        self.update(service_id, lambda spec: spec_with(spec, words.split()))

    def set_cluster(self, **fields: Any) -> None:
        (cluster,) = self.tables.all(Cluster)
        self.write(lambda draft: draft.put(replace(cluster, **fields)))

    def where(self, service_id: str) -> list[str]:
        """List the nodes on which tasks of a service run and do not wait, by slot."""
        return [task.node_id for task in self.running(service_id) if not awaits_data(task)]

    def waiting(self, service_id: str) -> list[Task]:
        return [task for task in self.live(service_id) if awaits_data(task)]

    def crash(self, service_id: str) -> None:
        for task in self.running(service_id):
            self.report(task, TaskState.FAILED)

    def location(self, node_id: str, name: str = "data") -> Volume | None:
        """Return a node's volume of a name, or else the last of its old ones."""
        found = self.tables.find(Volume, BY_PLACE, (node_id, name))
        return max(found, key=lambda each: (each.state is not VolumeState.OLD, each.left_ns), default=None)

    def binding(self, name: str = "data", owner: str = "") -> Binding | None:
        return self.tables.get(Binding, binding_id(owner, name))

    def homes(self, name: str = "data") -> dict[str, str]:
        """Map the owner of each binding of a name to the home of its volume."""
        found = (each for each in self.tables.all(Binding) if each.name == name)
        return {each.owner: self.tables.get(Volume, each.volume_id).home for each in found}

    def nodes_with(self, name: str = "data") -> list[str]:
        """List the nodes that have a directory of this name."""
        return sorted(id for id, disk in self.disks.items() if name in disk)

    def start_empty(self, service_id: str, slot: int | None = None) -> list[Task]:
        released = list[Task]()
        self.write(lambda draft: released.extend(start_empty(draft, service_id, slot, self.now_ns())))
        return released

    def wait(self, seconds: float) -> None:
        """Let a long time pass."""
        self.run(seconds, step_ms=2_000)
        self.run(1)
