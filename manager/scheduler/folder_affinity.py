"""Keeps a slot on the node whose folder it has written to, for as long as that node can take it.

Unlike a claim, this makes no task wait for a node that is down, drained or full, except during a `NodeReboot`.
"""

from collections.abc import Callable, Iterable
from functools import cached_property

from msgspec.structs import replace

from covey.derived.database_servers import database_server
from covey.model.missing_data import awaited_data, data_wait_ns, waiting_text
from covey.model.names import node_name
from covey.model.objects import MissingData, Node, Task
from covey.model.reasons import TaskReason
from covey.model.services.slot_key import SlotKey
from covey.model.specs import FOREVER_NS
from covey.model.states import DataState, MountKind, ServiceModeKind, UpdateOrder
from covey.model.storage import may_hold_data, storage_of
from covey.model.updates.stable_revision import current_revision
from covey.model.volume_sharing import SEPARATE
from covey.model.volumes import claimed_folders, is_folder
from manager.store.lookup import get_cluster
from manager.volumes.held_files import HeldFiles, SlotHistory, nodes_of_database

from .feasibility import fits_once_stopped
from .node_set import NodeInfo, NodeSet
from .placement import reject
from .plan_writer import PlanWriter
from .task_group import TaskGroup

FOLDER_IS_THERE = "its folder is there"


class FolderAffinity:
    """The last nodes of one group's slots, in one planning pass."""

    def __init__(self, group: TaskGroup, nodes: NodeSet, writer: PlanWriter) -> None:
        self._group, self._nodes, self._writer = group, nodes, writer
        spec = group.revision.spec
        binds = (each for each in spec.task.container.mounts if each.kind is MountKind.BIND)
        self._folders = [storage_of(each, each.source) for each in binds if may_hold_data(each)]
        # A claim may be left over from a spec that tied the slot to its folder.
        tied = claimed_folders(spec, current_revision(group.view, group.service).spec)
        self._tied = [storage_of(each, each.source) for each in tied]
        self.applies = (
            bool(self._folders) and spec.mode.kind is ServiceModeKind.REPLICATED and not spec.one_off
        )
        self._history = SlotHistory(group.view, group.service.name, group.service if self.applies else None)

    def node_for(self, task: Task) -> NodeInfo | None:
        """Return the node with the folders of a task's slot, if it can take the task now."""
        info = self._last_node(task)
        return None if info is None or reject(self._group, (info,)) else info

    def waits(self, task: Task) -> bool:
        """Keep a task pending while that node is rebooted, or only its predecessor, which stops first, is in its way."""
        info, group = self._last_node(task), self._group
        if info is not None and self._waits_for_reboot(task, info):
            return True
        if info is None or group.revision.spec.update.order is UpdateOrder.START_FIRST:
            return False
        if waits := fits_once_stopped(group, task, info.node):
            self._writer.explain(
                task, f"needs the resources of a task that is still stopping on node {info.name}"
            )
        return waits

    def _waits_for_reboot(self, task: Task, info: NodeInfo) -> bool:
        is_released = task.missing_data is not None and task.missing_data.state is DataState.RELEASED
        if info.node.reboot is None or is_released or (missing := self._folder(task)) is None:
            return False
        name, remedy = self._group.service.name, "let `covey cluster patch` finish"
        text = waiting_text(name, missing, "being rebooted", remedy, FOREVER_NS, node_is_up=True)
        self._writer.explain(task, text, TaskReason.AWAITS_DATA_FOREVER, missing)
        return True

    def _folder(self, task: Task) -> MissingData | None:
        """Describe the folder of a task's slot. One that waits remembers it, since its predecessor may be deleted."""
        held = self._held(task)
        node = held and self._group.view.get(Node, held.node_id)
        if held and node:
            return MissingData(held.storage.path, node.id, node_name(node), DataState.AWAITED)
        awaited = awaited_data(task) if self.applies else None
        return awaited if awaited and is_folder(awaited.volume) else None

    def place(self, tasks: Iterable[Task], on_placed: Callable[[Task], None]) -> list[Task]:
        """Assign tasks to the nodes with their folders. Returns those that neither got one nor wait for it."""
        others = list[Task]()
        for task in tasks:
            if self._writer.left > 0 and (info := self.node_for(task)) is not None:
                self._writer.assign((task,), (info,), self._group, FOLDER_IS_THERE)
                on_placed(task)
            elif self._writer.left <= 0 or not self.waits(task):
                others.append(self._leaving(task))
        return others

    def _leaving(self, task: Task) -> Task:
        """Return a task for another node. If it would have waited for a volume, it says which folder it leaves."""
        missing, cluster = self._folder(task), get_cluster(self._group.view)
        if missing is None or data_wait_ns(cluster.spec, self._group.revision.spec) != FOREVER_NS:
            return task
        return replace(task, missing_data=replace(missing, state=DataState.OTHER_COPY))

    def _last_node(self, task: Task) -> NodeInfo | None:
        folder = self._folder(task)
        return self._nodes.nodes.get(self._node_of_database if folder is None else folder.node_id)

    @cached_property
    def _node_of_database(self) -> str:
        """Where another service has the folder of this database. A new single replica goes there."""
        spec = self._group.revision.spec
        server = database_server(spec) if self.applies and spec.mode.replicas == 1 else None
        if server is None or spec.task.placement.volume_sharing == SEPARATE:
            return ""
        folders = (storage_of(each, each.source) for each in server.mounts)
        found = (nodes_of_database(self._group.view, spec, e) for e in folders if e and e in self._folders)
        return min(frozenset[str]().union(*found), default="")

    def _held(self, task: Task) -> HeldFiles | None:
        files = self._history.files(SlotKey(task.slot)) if self.applies else ()
        unbound = (each for each in files if not (each.copy and each.named in self._tied))
        return next((each for each in unbound if each.node_id and each.named in self._folders), None)
