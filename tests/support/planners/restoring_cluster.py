"""A cluster of the planners whose leader carries out `covey restore`, with a model of the nodes' files and trash.

The leader can be lost at any *step*: just before or after a commit, or a call to a node.
"""

from collections import Counter, defaultdict
from collections.abc import AsyncGenerator, AsyncIterable, Callable, Sequence
from contextlib import aclosing, suppress
from typing import Any, NamedTuple

from msgspec.structs import replace

from covey.backups.destination import Repository
from covey.errors import CoveyError, FailedPrecondition, NotFound, Unavailable
from covey.model.assignments import ReportedTrash, ReportedVolume, TrashReport
from covey.model.backups import Backup, SeriesEntry
from covey.model.objects import (
    Binding,
    Node,
    Retirement,
    Service,
    ServiceRestore,
    Volume,
    VolumeMark,
    VolumeStandby,
)
from covey.model.service_restores import ServiceRestorePlan
from covey.model.standbys import StandbyStatus
from covey.model.states import NodeState
from covey.model.volume_marks import mark_above, mark_of
from covey.model.volume_moves import PlannedMove
from covey.trash.entries import entry_id
from covey.v1 import backups_pb2 as pb
from covey.v1 import objects_pb2, volumes_pb2
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.wire.codec import from_message, to_message
from covey.wire.method import Caller, Role
from manager.backups.runner.destination_access import DestinationAccess
from manager.backups.runner.node_files import NodeFiles
from manager.backups.runner.restore_stops import open_restores
from manager.backups.runner.restore_undo import RestoreUndo
from manager.backups.runner.service_restore_server import ServiceRestoreServer
from manager.control.volumes.moves import target_marks
from manager.store.draft import Draft
from manager.store.lookup import find_service
from manager.store.view import BY_NAME
from manager.volumes import records
from manager.volumes.mounts import mounted_volumes
from manager.volumes.spares import record_trash
from tests.support.planners.backup_clusters import LosingCluster


class Entry(NamedTuple):
    """An entry of a trash. Without a `retirement`, its files were set aside."""

    number: int
    directory: ReportedVolume
    files: str
    cause: str
    retirement: Retirement | None = None
    files_ns: int = 0
    removed_ns: int = 0


class Leader:
    """One term. It is the store, the destination and the link to the nodes for the product's code."""

    def __init__(self, cluster: "RestoringCluster", lost_at: int = 0) -> None:
        self._cluster, self._lost_at, self.steps = cluster, lost_at, 0
        self.files = NodeFiles(self._call, self._call_with_input)
        access = DestinationAccess(self)
        access.catalog = lambda: self
        self.server = ServiceRestoreServer(self, access, self.files, self, cluster.rng)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._cluster.tables, name)

    @property
    def is_lost(self) -> bool:
        return 0 < self._lost_at <= self.steps

    def _step(self) -> None:
        self.steps += 1
        if self.is_lost:
            raise Unavailable("the leader is lost")

    async def update(self, change: Callable[[Draft], object]) -> object:
        self._step()
        result = self._cluster.call(change)
        self._cluster.settle()
        self._step()
        return result

    async def _call(self, request: NodeCallRequest) -> AsyncGenerator[NodeCallResponse, None]:
        self._step()
        answer = self._cluster.answer(request)
        self._step()
        yield answer

    async def _call_with_input(
        self, requests: AsyncIterable[NodeCallRequest]
    ) -> AsyncGenerator[NodeCallResponse, None]:
        self._step()
        first, *pieces = [each async for each in requests]
        wanted, data = first.restore_volume, b"".join(each.data for each in pieces)
        files = "" if data.endswith(b"\0") else data.decode()
        self._cluster.put_files(first.node_id, wanted.name, files, "" if wanted.no_keep else "restore")
        self._step()
        yield NodeCallResponse()

    async def series(self) -> list[SeriesEntry]:
        if self._cluster.unreadable:
            raise Unavailable(self._cluster.unreadable)
        return self._cluster.listed

    async def listed(self, names: Sequence[str], *, beside: bool) -> list[SeriesEntry]:
        return [each for each in self._cluster.listed if each.name in names]

    async def repository(self, series: SeriesEntry, number: int) -> Repository:
        return Repository(series.name, "key")

    def statuses(self) -> list[StandbyStatus]:
        return self._cluster.statuses

    async def read_times(self, moves: Sequence[PlannedMove]) -> dict[str, int]:
        return {e.name: e.standby.equal_at_ns for e in self.all(Volume) if e.standby and moves}

    async def promote(self, move: PlannedMove) -> tuple[ReportedVolume, ...]:
        self._step()
        cluster = self._cluster
        for name, mark in target_marks(cluster.tables, move).items():
            cluster.receive(move, name, mark)
            cluster.files[move.to_node_id, name] = f"standby of {name}"
        self._step()
        return tuple(cluster.directories(move.to_node_id, move.volumes))


class RestoringCluster(LosingCluster):
    """`files` names what each directory has. `refuses` may return the error of a call to a node."""

    def __init__(self) -> None:
        super().__init__()
        self.files, self.trash = dict[tuple[str, str], str](), defaultdict[str, list[Entry]](list)
        self.refuses: Callable[[NodeCallRequest], CoveyError | None] = lambda request: None
        self.failed_statements, self.unreadable, self.trash_off = 0, "", False
        self.served = set[tuple[str, ...]]()  # all that clients of `db` could ever see
        self.said, self.shown = list[str](), ServiceRestorePlan()
        self.statuses = list[StandbyStatus]()  # what only the leader knows
        self._numbers, self._retirements = Counter[str](), dict[tuple[str, str], Volume]()

    # --- setting the scene ---

    def write_files(self, label: str) -> None:
        """Let the tasks write to all volumes in use."""
        for each in (self.tables.get(Volume, e.volume_id) for e in self.tables.all(Binding)):
            self.files[each.home, each.name] = f"{label} {each.name}"
            self.node_disks.write_to(each.home, each.name)
        self.settle()

    def save(self, name: str = "db") -> None:
        """Make one round of backups."""
        for _ in range(4):
            self.saved()
        known, self.listed = {each.name: each.backups for each in self.listed}, []
        spec = self.revision(find_service(self.tables, name).id).spec
        for each in self.series():
            self._numbers["backups"] += 1
            id, marks = f"{self._numbers['backups']:08x}", each.source.lineages
            marks = tuple(mark_of(e) for e in self.tables.all(Volume) if e.id in marks)
            backup = Backup(id, each.good_at_ns, consistent=True, marks=marks)
            if not each.source.volume:
                beside = tuple(e.id for e in self.series() if e.source.volume)
                backup = replace(backup, database=spec.backup_database, beside=beside)
            self.write(lambda draft, each=each, id=id: draft.put(replace(each, good_id=id)))
            self.listed.append(SeriesEntry(each.id, each.source, backups=(*known.get(each.id, ()), backup)))
        self.now_ms += 3_600_000

    def keep_standby(self, node_id: str, *names: str) -> None:
        found = (self.tables.get(Volume, self.binding(each).volume_id) for each in names)
        volumes = [replace(e, standby=VolumeStandby(node_id, self.now_ns(), mark=mark_of(e))) for e in found]
        self.write(lambda draft: [records.amend(draft, each) for each in volumes])

    def lose(self, node_id: str) -> None:
        self.only("a", "b", "c")
        self.now_ms += 60_000
        self.set_node(node_id, NodeState.DOWN)
        self.settle()

    def trash_volume(self, node_id: str, name: str) -> None:
        """Do as `covey volume rm` does."""
        self._set_aside(node_id, self.disks[node_id][name], "remove")
        self.remove_volume(node_id, name)
        self.settle()

    def bring_back(self, node_id: str) -> None:
        self.set_node(node_id, NodeState.READY)
        self.settle()

    # --- what is seen ---

    def serving(self, name: str = "db") -> tuple[str, ...]:
        """Return the node and the files of the task that clients can reach; nothing if the service is closed."""
        service = find_service(self.tables, name)
        nodes = [each for each in self.where(service.id) if self._is_up(each)]
        if service.unloaded or not nodes:
            return ()
        mounts = self.revision(service.id).spec.task.container.mounts
        return nodes[0], *(
            self.files.get((nodes[0], each.source), "") for each in mounts if each.source[0] != "/"
        )

    def record(self, name: str = "db") -> ServiceRestore | None:
        return find_service(self.tables, name).restore

    def in_trash(self) -> list[str]:
        return sorted(each.files for some in self.trash.values() for each in some)

    def entry_with(self, files: str) -> str:
        return next(entry_id(e.number) for some in self.trash.values() for e in some if e.files == files)

    def _is_up(self, node_id: str) -> bool:
        node = self.tables.get(Node, node_id)
        return node is not None and node.status.state is NodeState.READY

    def settle(self) -> None:
        """Let the planners and the agents follow a change."""
        index = -1
        while index != self.tables.index:
            index = self.tables.index
            self._retirements |= {(e.home, e.name): e for e in self.tables.all(Volume) if e.retirement}
            self.run(0.2, step_ms=200)
        for node_id in filter(self._is_up, "abc"):
            while self.node_disks.trash[node_id]:
                directory = self.node_disks.trash[node_id].pop(0)
                old = self._retirements.get((node_id, directory.name), Volume(retirement=Retirement()))
                directory = replace(directory, stack=old.id)
                self._set_aside(node_id, directory, "remove-old-copy", old.retirement, old.left_ns)
            entries = tuple(map(_reported, self.trash[node_id]))
            self.write(
                lambda d, n=node_id, e=entries: list(record_trash(d, n, TrashReport(e), self.now_ns()))
            )
        if self.tables.find(Service, BY_NAME, "db") and (serving := self.serving()):
            self.served.add(serving)

    # --- the command ---

    async def command(
        self, name: str = "db", *copies: str, leader: Leader | None = None, **options: Any
    ) -> None:
        """Run `covey restore`. An error leaves the undo to `undo`."""
        request = pb.RestoreServiceRequest(name=name, copies=copies, **options)
        answers = (leader or Leader(self)).server.restore(request, Caller(Role.OPERATOR, "somebody"))
        async with aclosing(answers):
            async for each in answers:
                if each.HasField("plan"):
                    self.shown = from_message(each.plan, ServiceRestorePlan)
                self.said += filter(None, (each.progress.note, each.progress.warning))
        if self.shown.refusal:
            raise FailedPrecondition(self.shown.refusal)
        self.settle()

    async def undo(self, leader: Leader | None = None) -> None:
        """Do as a leader does for the restores that have not ended."""
        leader = leader or Leader(self)
        for id in open_restores(self.tables):
            with suppress(Unavailable):
                await RestoreUndo(leader, leader.files, id).run()
        self.settle()

    # --- the nodes ---

    def answer(self, request: NodeCallRequest) -> NodeCallResponse:
        if (error := self.refuses(request)) is not None:
            raise error
        answer, node_id = NodeCallResponse(), request.node_id or self.serving_node()
        if not self._is_up(node_id):
            raise Unavailable(f"node {node_id} is not connected")
        match request.WhichOneof("kind"):
            case "list_volumes":
                names = [request.list_volumes.name] if request.list_volumes.name else self.disks[node_id]
                answer.volumes.volumes.extend(self._described(node_id, each) for each in names)
            case "list_trash":
                for each in self.trash[node_id]:
                    answer.trash.entries.add(id=entry_id(each.number))
            case "back_up_volume":
                answer.data = self.files[node_id, request.back_up_volume.name].encode()
            case "load_backup":
                self._load(node_id, request.load_backup, answer)
            case "restore_trash":
                self._take_back(node_id, request.restore_trash.id, "trash-restore")
            case "revert_volume":
                wanted = request.revert_volume
                self._take_back(node_id, entry_id(wanted.set_aside_id), "" if wanted.no_keep else "revert")
            case other:
                assert other in ("check_backup", "create_volume"), other
        return answer

    def serving_node(self) -> str:
        unloaded = (each for each in open_restores(self.tables).values() if each.unloaded)
        return self.where(next(unloaded).id)[0]

    def _described(self, node_id: str, name: str) -> volumes_pb2.Volume:
        if (directory := self.disks[node_id].get(name)) is None:
            raise NotFound(f"there is no volume {name} on this node")
        found = volumes_pb2.Volume(name=name, created_ns=directory.created_ns, trash_off=self.trash_off)
        found.mark.CopyFrom(to_message(directory.mark or VolumeMark(), objects_pb2.VolumeMark))
        for each in (e for e in self.trash[node_id] if e.directory.name == name and e.retirement is None):
            found.set_aside.add(id=each.number, cause=each.cause)
        return found

    def _load(self, node_id: str, load: pb.LoadBackup, answer: NodeCallResponse) -> None:
        if load.volume:
            files = "" if load.only_empty else f"backup {int(load.snapshot_id, 16)}"
            cause = "" if load.no_keep else "restore"
            self.put_files(node_id, load.volume, files, cause, from_message(load.mark, VolumeMark))
            return
        for key in [e for e, files in self.files.items() if e[0] == node_id and not files]:
            self.files[key] = f"dump {int(load.snapshot_id, 16)}"
        answer.loaded_dump.failure_count = self.failed_statements

    def _take_back(self, node_id: str, id: str, cause: str) -> None:
        (entry,) = [each for each in self.trash[node_id] if entry_id(each.number) == id]
        name = entry.directory.name
        is_told = records.at_place(self.tables, node_id, name) is not None
        self.trash[node_id].remove(entry)
        if is_told:
            self.put_files(node_id, name, entry.files, cause)
        else:
            self.disks[node_id][name], self.files[node_id, name] = (
                replace(entry.directory, stack=""),
                entry.files,
            )
            self.settle()

    def put_files(
        self, node_id: str, name: str, files: str, cause: str, mark: VolumeMark | None = None
    ) -> None:
        """Replace the files of a directory. With a `cause`, they are set aside."""
        assert name not in dict(mounted_volumes(self.tables, self.tables.get(Node, node_id))), "it is in use"
        there, told = self.disks[node_id].get(name), records.at_place(self.tables, node_id, name)
        if there is not None and cause and not self.trash_off:
            self._set_aside(node_id, there, cause)
        marks = [each for each in (mark, told and mark_of(told), there and there.mark) if each]
        there = there or ReportedVolume(name, created_ns=self.now_ns())
        new_mark = mark_above(marks[0].id, marks) if marks else None
        self.disks[node_id][name] = replace(there, used=True, is_written=True, lost=False, mark=new_mark)
        self.files[node_id, name] = files
        self.settle()

    def _set_aside(
        self,
        node_id: str,
        directory: ReportedVolume,
        cause: str,
        how: Retirement | None = None,
        files_ns: int = 0,
    ) -> None:
        if files := self.files.pop((node_id, directory.name), ""):
            self._numbers["trash"] = number = self._numbers["trash"] + 1
            self.trash[node_id].append(
                Entry(number, directory, files, cause, how, files_ns, self.now_ns() + number)
            )


def _reported(entry: Entry) -> ReportedTrash:
    directory = entry.directory
    return ReportedTrash(
        entry_id(entry.number),
        name=directory.name,
        removed_ns=entry.removed_ns,
        files_ns=entry.files_ns,
        is_permanent=entry.retirement is not None and entry.retirement.is_permanent,
        volume_id=directory.stack or directory.mark.id,
        mark=directory.mark,
    )
