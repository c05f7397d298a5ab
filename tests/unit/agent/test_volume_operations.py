"""What calls can do with the volumes of a node, and who counts as a user of one."""

import asyncio
import shutil
from collections.abc import AsyncIterator, Sequence
from pathlib import Path
from typing import Any, cast
from unittest.mock import AsyncMock, Mock

import pytest
from msgspec.structs import replace

from agent.calls.node_parts import NodeParts
from agent.calls.received_call import ReceivedCall
from agent.calls.volume_operations import VolumeOperations
from agent.calls.volume_users import is_declared_database
from agent.runtime.runtime import Container
from agent.tasks.events import AssignmentsReceived
from agent.volumes.node_trash import TrashPolicy
from covey import limits
from covey.client.volume_choices import directory_from
from covey.client.volume_restores import not_kept_warnings
from covey.client.volumes import volume_from
from covey.errors import (
    AlreadyExists,
    Conflict,
    FailedPrecondition,
    InvalidArgument,
    NotFound,
    ResourceExhausted,
    Unavailable,
)
from covey.model.objects import Node, VolumeMark
from covey.model.one_offs import as_one_off
from covey.model.released_texts import OLD_COPY
from covey.model.specs import Mount, Placement
from covey.model.states import MountKind
from covey.v1.backups_pb2 import LoadBackup, Repository
from covey.v1.node_calls_pb2 import EndOfInput, NodeCallRequest, NodeCallResponse
from covey.v1.volumes_pb2 import (
    BackUpVolume,
    CopyFolder,
    CreateVolume,
    ListVolumes,
    RemoveVolumes,
    RestoreVolume,
    RevertVolume,
    Volume,
)
from tests.fakes.fake_runtime import FakeRuntime
from tests.support.agents.task_host import TaskHost, full, revision, task

DATA = Mount(MountKind.VOLUME, "data-{{.Task.Slot}}", "/data")
OF_SLOT_1 = Mount(MountKind.VOLUME, "data-1", "/data")
END = NodeCallRequest(end_of_input=EndOfInput())


class VolumesOfNode:
    """The operations on a node with a fake runtime."""

    def __init__(self) -> None:
        self.host, self.runtime = TaskHost(), FakeRuntime()
        parts = NodeParts(
            self.runtime, cast("Any", None), cast("Any", None), self.host.tasks, cast("Any", None)
        )
        self.operations = VolumeOperations(parts).operations()

    def call(self, request: NodeCallRequest, *further: NodeCallRequest) -> Sequence[NodeCallResponse]:
        async def requests() -> AsyncIterator[NodeCallRequest]:
            for each in further:
                yield each

        async def main() -> Sequence[NodeCallResponse]:
            operation = self.operations[cast("str", request.WhichOneof("kind"))]
            return [each async for each in operation(ReceivedCall(request, requests()))]

        return asyncio.run(main())

    def create(self, name: str, **settings: Any) -> Volume:
        (answer,) = self.call(NodeCallRequest(create_volume=CreateVolume(name=name, **settings)))
        return answer.volumes.volumes[0]

    def remove(self, *names: str, **settings: Any) -> Sequence[str]:
        (answer,) = self.call(NodeCallRequest(remove_volumes=RemoveVolumes(names=names, **settings)))
        return list(answer.removed.names)

    def names(self) -> Sequence[str]:
        (answer,) = self.call(NodeCallRequest(list_volumes=ListVolumes()))
        return [each.name for each in answer.volumes.volumes]

    def run_container(self, *mounts: Mount, ends: bool = False) -> None:
        async def main() -> None:
            args = ("true",) if ends else ("sleep", "1")
            await self.runtime.create(Container(id="t1", layers=(), args=args, mounts=mounts))
            await self.runtime.start("t1")

        asyncio.run(main())


def test_a_brief_list_does_not_look_for_users() -> None:
    node = VolumesOfNode()
    node.create("data", labels={"team": "blue"})
    node.run_container(Mount(MountKind.VOLUME, "data", "/data"))
    (whole,), (brief,) = (
        node.call(NodeCallRequest(list_volumes=ListVolumes(brief=each)))[0].volumes.volumes
        for each in (False, True)
    )
    assert whole.users
    whole.ClearField("users")
    assert brief == whole


def test_a_volume_is_not_emptied_for_a_dump_that_the_node_cannot_read(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    node = VolumesOfNode()
    before = node.create("data")
    monkeypatch.setattr(shutil, "which", lambda name, path: None if name == "restic" else f"/usr/bin/{name}")
    load = LoadBackup(
        repository=Repository(address="/backups"),
        snapshot_id="1",
        volume="data",
        overwrite=True,
        only_empty=True,
    )
    with pytest.raises(Unavailable, match="install the package restic"):
        node.call(NodeCallRequest(load_backup=load))
    assert node.create("data") == before


def test_a_task_that_will_get_the_volume_keeps_it() -> None:
    node = VolumesOfNode()
    node.create("data-1")
    node.host.step(AssignmentsReceived(full(task("t1"), revisions=(revision(mounts=(DATA,)),))))
    # The node is not known yet, which templates need: without it no container can be created, either.
    assert node.remove("data-1") == ["data-1"]
    node.create("data-1")
    node.host.step(AssignmentsReceived(full(task("t1"), revisions=(revision(mounts=(OF_SLOT_1,)),), index=2)))
    with pytest.raises(FailedPrecondition, match=r"data-1 is in use by task web\.1\.t1; stop or remove the"):
        node.remove("data-1", force=True)
    assert node.remove(named=True) == []
    assert node.names() == ["data-1"]


@pytest.mark.parametrize(("sharing", "declared"), [("", []), ("exclusive", ["data-1"])])
def test_a_server_that_only_the_user_knows_is_one_database(sharing: str, declared: list[str]) -> None:
    host, own = TaskHost(), revision(mounts=(DATA,))
    spec = replace(own.spec, task=replace(own.spec.task, placement=Placement(volume_sharing=sharing)))
    host.step(AssignmentsReceived(full(task("t1"), revisions=(replace(own, spec=spec),))))
    assert [each for each in ("data-1", "data-2") if is_declared_database(host.tasks, each)] == declared


def test_a_container_keeps_its_volume_when_its_service_is_gone() -> None:
    node = VolumesOfNode()
    node.create("data-1")
    node.run_container(OF_SLOT_1)
    with pytest.raises(FailedPrecondition, match="in use by task t1"):
        node.remove("data-1")


def test_an_ended_task_keeps_its_volume_unless_that_is_forced() -> None:
    """The next task of a service that fails again and again may only come in a minute, and needs the data."""
    node = VolumesOfNode()
    node.create("data-1")
    node.run_container(OF_SLOT_1, ends=True)
    with pytest.raises(FailedPrecondition, match=r"task t1 \(which has ended\); force its removal"):
        node.remove("data-1")
    assert node.remove(named=True) == []
    assert node.remove("data-1", force=True) == ["data-1"]


def test_prune_follows_the_rules_of_docker() -> None:
    node = VolumesOfNode()
    random = node.create("").name
    assert len(random) == 64
    node.create("a", labels={"tier": "db"})
    node.create("b", labels={"tier": "web", "keep": ""})
    assert node.remove() == [random]
    assert node.remove(named=True, labels=["tier", "!keep"]) == ["a"]
    assert node.remove(named=True, labels=["tier=db"]) == []
    assert node.remove(named=True) == ["b"]


def test_removing_goes_on_after_a_problem_and_names_it() -> None:
    node = VolumesOfNode()
    node.create("a")
    with pytest.raises(NotFound, match="there is no volume none on this node; removed: a"):
        node.remove("none", "a")
    assert node.remove("none", force=True) == []


@pytest.mark.parametrize(
    ("settings", "says"),
    [
        ({"driver": "rexray"}, "driver 'rexray' is not supported; use local"),
        ({"options": {"size": "1g"}}, "'size' is not a volume option; use type, device and o"),
        ({"options": {"o": "bind"}}, "'o' needs type, too"),
        ({"options": {"type": "none", "device": "/srv", "o": "rw"}}, "needs o=bind, too"),
        ({"options": {"type": "nfs", "device": ":/srv", "o": "rbind"}}, "is not an absolute path"),
    ],
)
def test_options_that_contradict_each_other_are_refused(settings: dict[str, Any], says: str) -> None:
    node = VolumesOfNode()
    with pytest.raises(InvalidArgument, match=says):
        node.create("data", **settings)
    assert node.names() == []


def test_a_volume_that_exists_cannot_be_created_with_other_options() -> None:
    node = VolumesOfNode()
    options = {"type": "tmpfs", "device": "tmpfs"}
    node.create("cache", options=options, labels={"a": "b"})
    assert node.create("cache", options=options).labels == {"a": "b"}
    assert node.create("cache").options == options
    with pytest.raises(AlreadyExists):
        node.create("cache", options={**options, "o": "size=1m"})


def test_files_are_only_restored_while_no_task_uses_them() -> None:
    node = VolumesOfNode()
    restore = NodeCallRequest(restore_volume=RestoreVolume(name="data-1"))
    archive = [NodeCallRequest(data=b"ab"), NodeCallRequest(data=b"c")]
    with pytest.raises(Unavailable, match="is incomplete; the volume was not changed"):
        node.call(restore, *archive)
    assert node.names() == []
    node.call(restore, *archive, END)
    node.run_container(OF_SLOT_1)
    with pytest.raises(FailedPrecondition, match=r"in use by task t1; stop the service until"):
        node.call(restore, END)
    backup = NodeCallRequest(back_up_volume=BackUpVolume(name="data-1"))
    assert [each.data for each in node.call(backup)] == [b"abc"]
    restore.restore_volume.force = True
    node.runtime.volumes.warnings = ["attributes were left out"]
    (answer,) = node.call(restore, END)
    assert answer.volumes.warnings == ["attributes were left out"]
    assert [each.task_id for each in answer.volumes.volumes[0].users] == ["t1"]


def test_a_task_that_begins_to_use_the_volume_meanwhile_is_not_surprised() -> None:
    node = VolumesOfNode()
    node.create("data")
    volumes = node.runtime.volumes
    listing = node.runtime.list

    async def list_and_use() -> Any:
        found = await listing()
        volumes.used["data"] += 1
        return found

    node.runtime.list = list_and_use  # type: ignore[method-assign]
    with pytest.raises(Conflict, match="a task has just begun to use volume data"):
        node.remove("data")
    assert node.remove(named=True) == []


def test_files_of_a_move_only_go_to_a_volume_that_is_still_its_target() -> None:
    node = VolumesOfNode()

    def receive(move_id: str) -> None:
        wanted = RestoreVolume(name="data", move_id=move_id, labels={"tier": "db"})
        node.call(NodeCallRequest(restore_volume=wanted), NodeCallRequest(data=move_id.encode()), END)

    node.create("data", move_id="first")
    node.create("data", move_id="second")
    receive("second")
    with pytest.raises(FailedPrecondition, match="no longer the target of this move"):
        receive("first")
    stored = node.runtime.volumes.stored["data"]
    assert (stored.archive, stored.record.labels) == (b"second", {"tier": "db"})
    node.runtime.volumes.used["data"] += 1
    with pytest.raises(Conflict, match="has just begun to use"):
        receive("second")
    node.call(NodeCallRequest(restore_volume=RestoreVolume(name="data")), END)
    with pytest.raises(AlreadyExists, match="has a volume data already"):
        node.create("data", move_id="third")


def restored_twice(node: VolumesOfNode, name: str, **settings: Any) -> Volume:
    restore = NodeCallRequest(restore_volume=RestoreVolume(name=name, **settings))
    node.call(restore, NodeCallRequest(data=b"old"), END)
    (answer,) = node.call(restore, NodeCallRequest(data=b"newer"), END)
    return answer.volumes.volumes[0]


def test_a_restore_says_what_it_has_set_aside() -> None:
    node = VolumesOfNode()
    assert [each.cause for each in restored_twice(node, "a").set_aside] == ["restore"]
    assert [each.cause for each in restored_twice(node, "b", is_import=True).set_aside] == ["import"]
    assert not restored_twice(node, "c", no_keep=True).set_aside
    (answer,) = node.call(NodeCallRequest(list_volumes=ListVolumes(sizes=True)))
    assert [[copy.bytes for copy in each.set_aside] for each in answer.volumes.volumes] == [[3], [3], []]


def test_a_volume_in_use_is_reverted_only_by_force() -> None:
    node = VolumesOfNode()
    (copy,) = restored_twice(node, "data-1").set_aside
    node.run_container(OF_SLOT_1)
    revert = NodeCallRequest(revert_volume=RevertVolume(name="data-1", set_aside_id=copy.id))
    with pytest.raises(FailedPrecondition, match="in use by task"):
        node.call(revert)
    revert.revert_volume.force = True
    (answer,) = node.call(revert)
    assert [each.cause for each in answer.volumes.volumes[0].set_aside] == ["revert"]
    assert node.runtime.volumes.stored["data-1"].archive == b"old"


@pytest.mark.parametrize("source", [None, VolumeMark("earlier", 1, 7)])
def test_the_answer_says_which_files_were_restored_from_the_trash(source: VolumeMark | None) -> None:
    """A user may choose them before the node has reported them."""
    node = VolumesOfNode()
    node.create("data-1")
    stored = node.runtime.volumes.stored["data-1"]
    stored.record = replace(stored.record, source=source)
    (answer,) = node.call(NodeCallRequest(list_volumes=ListVolumes()))
    assert directory_from(answer.volumes.volumes[0]).source == source


def test_a_prune_removes_what_is_set_aside_of_volumes_in_use_if_it_is_asked_to() -> None:
    def prune(**settings: Any) -> tuple[list[str], list[str], int]:
        (answer,) = node.call(NodeCallRequest(remove_volumes=RemoveVolumes(named=True, **settings)))
        return list(answer.removed.names), list(answer.removed.set_aside), answer.removed.bytes

    node = VolumesOfNode()
    node.create("data-1", labels={"keep": ""})
    for name in ("data-1", "unused"):
        restored_twice(node, name)
    node.run_container(OF_SLOT_1)
    assert prune(set_aside=True, labels=["!keep"]) == (["unused"], [], len("old") + len("newer"))
    assert prune() == ([], [], 0)
    assert prune(set_aside=True) == ([], ["data-1"], len("old"))
    assert prune(set_aside=True) == ([], [], 0)


def test_force_takes_the_volume_of_a_stopped_one_off_task_only_after_its_removal(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    node, plain = VolumesOfNode(), revision(mounts=(OF_SLOT_1,))
    node.create("data-1")
    node.host.step(
        AssignmentsReceived(full(task("t1"), revisions=(replace(plain, spec=as_one_off(plain.spec)),)))
    )
    node.run_container(OF_SLOT_1, ends=True)
    with monkeypatch.context() as patch:
        patch.setattr("agent.calls.volume_operations._REMOVAL_WAIT_S", 0)
        with pytest.raises(FailedPrecondition, match="covey rm web"):
            node.remove("data-1", force=True)

    async def hear_of_the_removal(_: float) -> None:
        node.host.step(AssignmentsReceived(full(index=2)))

    monkeypatch.setattr(asyncio, "sleep", hear_of_the_removal)
    assert node.remove("data-1", force=True) == ["data-1"]


def test_a_restore_can_tell_beforehand_that_the_trash_is_off() -> None:
    node = VolumesOfNode()
    assert not node.create("data").trash_off
    node.runtime.trash.policy = TrashPolicy(retention_ns=0)
    (warning,) = not_kept_warnings(volume_from(node.create("data")), Node())
    assert "turned off; this cannot be undone" in warning


def test_the_trash_learns_that_a_copy_was_old(monkeypatch: pytest.MonkeyPatch) -> None:
    node, remove = VolumesOfNode(), AsyncMock(return_value=None)
    monkeypatch.setattr(node.runtime.volumes, "remove", remove)
    monkeypatch.setattr("agent.calls.volume_operations.kept_volumes", Mock(return_value={"old": OLD_COPY}))
    for name in ("old", "new"):
        node.create(name)
        node.call(NodeCallRequest(remove_volumes=RemoveVolumes(names=[name])))
    assert [each.args[2] for each in remove.call_args_list] == ["remove-old-copy", "remove"]


@pytest.mark.parametrize("way", ["same", "above", "link", "volume", "read-only", "beside"])
def test_a_folder_is_not_copied_while_a_task_can_write_to_it(tmp_path: Path, way: str) -> None:
    node, folder = VolumesOfNode(), tmp_path / "data"
    (folder / "sub").mkdir(parents=True)
    (tmp_path / "link").symlink_to(folder / "sub")
    node.create("bound", options={"type": "none", "o": "bind", "device": str(folder)})
    source = {"above": tmp_path, "link": tmp_path / "link", "beside": tmp_path / "data2"}.get(way, folder)
    mount = Mount(MountKind.BIND, str(source), "/data", read_only=way == "read-only")
    mounts = (Mount(MountKind.VOLUME, "bound", "/data") if way == "volume" else mount,)
    node.host.step(AssignmentsReceived(full(task("t1"), revisions=(revision(mounts=mounts),))))
    copy = NodeCallRequest(copy_folder=CopyFolder(name="copy", path=str(folder)))
    if way in ("read-only", "beside"):
        node.call(copy)
    else:
        with pytest.raises(FailedPrecondition, match="covey service stop web"):
            node.call(copy)
    assert ("copy" in node.names()) == (way in ("read-only", "beside"))


@pytest.mark.parametrize(
    ("settings", "said"),
    [
        ({"labels": {"a": "x" * limits.label_length_bytes_max}}, "'a' has more than 4096 bytes"),
        ({"labels": {f"a{n}": "" for n in range(limits.label_count_max + 1)}}, "257 labels are more"),
        ({"options": {"type": "nfs", "device": "x" * 8193}}, "'device' has more than 8192 bytes"),
    ],
)
def test_a_volume_with_too_much_is_not_created(settings: dict[str, Any], said: str) -> None:
    node = VolumesOfNode()
    with pytest.raises(InvalidArgument, match=said):
        node.create("data", **settings)
    assert not node.names()


def test_the_labels_of_all_volumes_fit_into_one_list() -> None:
    node = VolumesOfNode()
    most = {f"{n:03}": "x" * (limits.label_length_bytes_max - 3) for n in range(limits.label_count_max)}
    for name in ("a", "b", "c", "d", "d"):
        node.create(name, labels=most)
    with pytest.raises(ResourceExhausted, match="remove volumes with long ones, such as a"):
        node.create("e", labels=most)
    node.create("small", labels={"tier": "db"})
    node.create("moved", labels={"a": "x" * 10_000}, move_id="m1")
    assert sorted(node.names()) == ["a", "b", "c", "d", "moved", "small"]
