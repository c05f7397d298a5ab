"""A backup that is encrypted with a passphrase: what it needs to be opened, and what comes back with it."""

import asyncio
from pathlib import Path
from random import Random

import pytest

from covey.errors import Corrupt, InvalidArgument
from covey.identity.node_identity import load_or_create_key
from covey.io.encrypted_file import Encryptor, decrypt, is_encrypted
from covey.model.cluster.bootstrap import ClusterContent
from covey.model.objects import Revision, Service, StoredFile, Task
from covey.model.specs import (
    ClusterSpec,
    ContainerSpec,
    FileReference,
    ServiceSpec,
    StoredFileSpec,
    TaskSpec,
)
from covey.model.states import Availability, FileKind
from covey.v1 import control_pb2 as pb
from covey.wire.method import Caller, Role
from manager.backups.runner import open_archive
from manager.backups.runner.backup_server import BackupServer
from manager.control.files.changes import create_file, update_file
from manager.control.files.references import fetch_content
from manager.control.services.changes import create_service
from manager.group.bootstrap import StartNewCluster
from manager.group.bootstrap.initial_content import write_initial_content
from manager.store.draft import Draft
from manager.store.store import Store
from node.new_cluster import create_cluster, restore_cluster
from tests.fakes.fake_log import FakeLog

FRAME = 64 * 1024
COST = 1  # the real one takes about 0.4 s for each file
STORED = Path(__file__).parents[2] / "compat" / "stored" / "ae3156d" / "cluster.backup"


def write_encrypted(path: Path, *pieces: bytes, passphrase: str = "correct horse", cost: int = COST) -> bytes:
    encryptor = Encryptor(passphrase, cost)
    data = encryptor.start() + b"".join(map(encryptor.add, pieces)) + encryptor.finish()
    path.write_bytes(data)
    return data


@pytest.mark.parametrize("size", [0, 1, FRAME - 1, FRAME, FRAME + 1, 2 * FRAME, 3 * FRAME + 5])
def test_what_was_encrypted_comes_back_whatever_its_size(tmp_path: Path, size: int) -> None:
    data = Random(size).randbytes(size)
    third = size // 3
    written = write_encrypted(tmp_path / "b", data[:third], data[third:])
    assert written.startswith(b"COVEY-BACKUP encrypted 1\n")
    assert is_encrypted(tmp_path / "b")
    assert size < FRAME - 1 or data[:16] not in written
    assert b"".join(decrypt(tmp_path / "b", "correct horse")) == data


def test_the_right_passphrase_opens_it_and_nothing_else(tmp_path: Path) -> None:
    path = tmp_path / "b"
    write_encrypted(path, STORED.read_bytes())
    assert open_archive(path, "correct horse").objects() == open_archive(STORED).objects()
    with pytest.raises(InvalidArgument, match="the passphrase is wrong"):
        open_archive(path, "wrong horse")
    with pytest.raises(
        InvalidArgument, match="encrypted; give the file with its passphrase: --passphrase-file"
    ):
        open_archive(path)
    with pytest.raises(InvalidArgument, match="not encrypted; to use it, leave out the passphrase"):
        open_archive(STORED, "correct horse")


def test_a_file_that_lacks_frames_or_has_them_in_another_order_is_refused(tmp_path: Path) -> None:
    path = tmp_path / "b"
    data = write_encrypted(path, bytes(4 * FRAME))
    sealed = FRAME + 16
    begin = len(data) - 4 * sealed
    frames = [data[at : at + sealed] for at in range(begin, len(data), sealed)]
    for wrong in (frames[:3], frames[1:], [frames[1], frames[0], *frames[2:]], [*frames, frames[3]], []):
        path.write_bytes(data[:begin] + b"".join(wrong))
        with pytest.raises(Corrupt, match="truncated or damaged"):
            list(decrypt(path, "correct horse"))


def test_a_damaged_header_cannot_ask_for_all_memory(tmp_path: Path) -> None:
    data = bytearray(write_encrypted(tmp_path / "b", b"x"))
    data[len(b"COVEY-BACKUP encrypted 1\n")] = 60
    (tmp_path / "b").write_bytes(data)
    with pytest.raises(Corrupt, match=r"N = 2\*\*60, and the maximum"):
        list(decrypt(tmp_path / "b", "correct horse"))


def test_secrets_and_configs_come_back_with_all_versions_that_services_use(tmp_path: Path) -> None:
    rng = Random(1)
    made = create_cluster(
        ClusterSpec(), load_or_create_key(tmp_path / "m1"), "m1", Availability.ACTIVE, rng, 1
    )

    def fill(draft: Draft) -> None:
        for item in (made.bootstrap.cluster, made.bootstrap.node, made.bootstrap.ingress):
            draft.put(item)
        create_file(draft, StoredFileSpec(name="db", labels={"a": "b"}), b"one", rng, 1)
        create_file(draft, StoredFileSpec(FileKind.CONFIG, "motd"), bytes(1000 * 1024), rng, 1)
        container = ContainerSpec(
            image="img:1", secrets=(FileReference("db"),), configs=(FileReference("motd"),)
        )
        create_service(draft, ServiceSpec("web", task=TaskSpec(container=container)), rng)

    def change(draft: Draft) -> None:
        (db,) = (file for file in draft.all(StoredFile) if file.spec.name == "db")
        update_file(draft, db.id, db.meta.version, db.spec, b"two", rng, 2, roll=False)
        (service,) = draft.all(Service)
        draft.put(Task(id="t", service_id=service.id, revision_id=service.revision_id, node_id="n"))

    async def story() -> None:
        lost, restored = await Store.start(FakeLog()), await Store.start(FakeLog())
        try:
            await lost.update(fill)
            await lost.update(change)
            pieces = [
                answer.data
                async for answer in BackupServer(lost).backup(pb.BackupRequest(), Caller(Role.LOCAL))
            ]
            write_encrypted(tmp_path / "b", *pieces)
            key = load_or_create_key(tmp_path / "m9")
            content = restore_cluster(tmp_path / "b", "correct horse", key, "m9", 2).content
            assert isinstance(content, ClusterContent)
            (tmp_path / "manager").mkdir()
            (tmp_path / "manager" / "bootstrap.msgpack").touch()
            await write_initial_content(restored, tmp_path, StartNewCluster(content))
            for file in lost.all(StoredFile):
                again = restored.get(StoredFile, file.id)
                assert again is not None
                assert (again.spec, again.versions) == (file.spec, file.versions)
            (revision,) = restored.all(Revision)
            container = revision.spec.task.container
            data = [
                fetch_content(restored, "n", "t", each.file, each.version)[1]
                for each in (*container.secrets, *container.configs)
            ]
            assert data == [b"one", bytes(1000 * 1024)]
        finally:
            await lost.close()
            await restored.close()

    asyncio.run(story())
