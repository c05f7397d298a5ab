"""The two specs of a service that the rules compare, and the volumes that each gets."""

from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import NamedTuple

from msgspec.structs import replace

from covey.derived.bindings import counts_as_written, uses_own_node
from covey.derived.database_servers import DatabaseServer, database_server, is_tool
from covey.derived.lost_data import backups_of
from covey.derived.waits import data_wait_ns, service_wait_ns
from covey.derived.wanted_volumes import Want, WantedVolumes
from covey.model.binding_owners import owning_slot
from covey.model.names import node_name
from covey.model.node_names import NodeNames
from covey.model.objects import Binding, Node, Revision, Service, Task, Volume
from covey.model.services.timeline import has_lasted
from covey.model.specs import FOREVER_NS, Mount, ServiceSpec
from covey.model.states import NodeRole, TaskState, VolumeState
from covey.model.updates.history import same_image
from covey.model.updates.stable_revision import current_revision, stable_revision
from covey.model.volume_sharing import most_replicas
from covey.model.volumes import is_common, is_folder, volume_name
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.view import BY_NODE, BY_SERVICE, View
from manager.volumes.homes import Indexed


class Side:
    """A service with one spec, in the view before or after a change."""

    def __init__(self, view: View, service: Service, spec: ServiceSpec) -> None:
        self.view, self.service, self.spec = view, service, spec

    @cached_property
    def tasks(self) -> Sequence[Task]:
        """All its tasks, of any spec."""
        return self.view.find(Task, BY_SERVICE, self.service.id)

    @cached_property
    def bindings(self) -> Sequence[Binding]:
        """Those that a service of this name owns or has used."""
        return self.view.find(Binding, BY_SERVICE, self.spec.name)

    @cached_property
    def server(self) -> DatabaseServer | None:
        """The database server that it runs. A tool with such an image is none."""
        return None if is_tool(self.spec, self.tasks) else database_server(self.spec, self.tasks)

    @cached_property
    def slots(self) -> list[int]:
        """The slots that may differ in their files. Without replicas, a service keeps the data of all."""
        kind, count = self.spec.mode.kind, most_replicas(self.spec)
        if kind.everywhere or kind.job:
            return [0]
        owners = {slot for each in self.bindings if (slot := owning_slot(each)) is not None}
        if not owners and all(map(is_common, self.spec.task.container.mounts)):
            return [1]
        live = sorted({e.slot for e in self.tasks if e.desired_state < TaskState.REMOVE and not e.canary})
        return list(dict.fromkeys([*live, *sorted(() if count else owners), *range(1, count + 2)]))[
            : count or max(len(owners), 1)
        ]

    @cached_property
    def wants(self) -> list[tuple[int, Want]]:
        """What each slot gets for each name. A global service gets its nodes' directories instead."""
        slots = () if uses_own_node(self.spec) or not self.spec.task.container.mounts else self.slots
        wanted = WantedVolumes(Indexed(self.view), self.service.id, self.spec)
        return [
            (slot, each) for slot in slots for each in wanted.of(Task(service_id=self.service.id, slot=slot))
        ]

    def source_of(self, mount: Mount, slot: int, node_id: str = "") -> str:
        """Return the source of a mount without templates."""
        task = Task(service_id=self.service.id, slot=slot, node_id=node_id)
        return volume_name(mount, self.spec, task, self.view.get(Node, node_id) or Node(id=node_id))


class Comparison(NamedTuple):
    """A service before and after a change. If the change creates it, there is only the view `before`."""

    before: View
    old: Side | None
    new: Side

    @property
    def name(self) -> str:
        """That of the service."""
        return self.new.spec.name

    @property
    def rollback(self) -> Revision | None:
        """The revision that the change makes, if it is a rollback."""
        made = current_revision(self.new.view, self.new.service)
        is_new = self.before.get(Revision, made.id) is None
        return made if is_new and made.restores else None


def comparisons(draft: Draft, service: Service) -> Iterator[Comparison]:
    """Yield the pairs of specs of a changed service. While canaries run, its stable tasks have one of their own."""
    before, earlier = draft.base, draft.base.get(Service, service.id)
    for revision_of in (current_revision, stable_revision)[: 2 if service.trial else 1]:
        old = None if earlier is None else Side(before, earlier, revision_of(before, earlier).spec)
        new = Side(draft, service, revision_of(draft, service).spec)
        yield Comparison(before, old and _last_to_run(old, new), new)


def _last_to_run(old: Side, new: Side) -> Side:
    """Skip the image that a database leaves if all its tasks have exited at once: it has refused the files."""
    if same_image(old.spec, new.spec) or old.server is None:
        return old
    tasks = sorted(filter(has_lasted, old.tasks), key=lambda each: each.meta.created_at_ns)
    specs = [each.spec for task in tasks if (each := old.view.get(Revision, task.revision_id))]
    if not specs or any(same_image(each, old.spec) for each in specs):
        return old
    last, mounts = specs[-1].task.container.mounts, old.spec.task.container.mounts
    if mounts == new.spec.task.container.mounts and {e.source for e in last}.isdisjoint(
        e.source for e in mounts
    ):
        return old  # that image has run on other files, and the risk of leaving them is accepted already
    task = replace(specs[-1].task, placement=old.spec.task.placement)  # its risks are accepted already
    return Side(old.view, old.service, replace(specs[-1], mode=old.spec.mode, task=task))


def is_written(view: View, volume: Volume) -> bool:
    """Tell whether a volume has data, or may have some."""
    return volume.is_written or counts_as_written(view, volume, view.find(Task, BY_NODE, volume.home))


def may_be_lost(view: View, volume: Volume, binding: Binding | None, spec: ServiceSpec) -> bool:
    """Tell whether a service can do without a volume: its wait is limited, or a restored cluster awaits its backup."""
    if _is_of_lost_cluster(view, volume) and backups_of(view, [volume]).series:
        return True
    indexed = Indexed(view)
    wait_ns = service_wait_ns(indexed, spec) if binding is None else data_wait_ns(indexed, binding, spec)
    return wait_ns != FOREVER_NS


def _is_of_lost_cluster(view: View, volume: Volume) -> bool:
    """The doubt ends without a word from the earlier node of the restoring host, which has the name of its manager."""
    if volume.state is VolumeState.IN_DOUBT:
        return True
    home = view.get(Node, volume.home)
    if home is None or home.role is NodeRole.MANAGER or not get_cluster(view).is_paused:
        return False
    return any(
        each.role is NodeRole.MANAGER and node_name(each) == node_name(home) for each in view.all(Node)
    )


def volume_text(view: View, volume: Volume) -> str:
    """Name a volume or folder with its home."""
    home = NodeNames(view.all(Node)).shown(volume.home) if view.get(Node, volume.home) else volume.home_name
    return f"{'folder' if is_folder(volume.name) else 'volume'} {volume.name} on node {home}"
