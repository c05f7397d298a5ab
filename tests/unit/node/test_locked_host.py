"""Autolock on one host: what its files give away, and that a known key opens it wherever coveyd was killed."""

import asyncio
import os
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path
from random import Random
from typing import Any

import pytest

from covey.errors import (
    AlreadyExists,
    Corrupt,
    FailedPrecondition,
    InvalidArgument,
    ResourceExhausted,
    Unauthenticated,
)
from covey.identity import (
    Identity,
    NodeIdentity,
    RootAuthority,
    create_request,
    new_key,
    node_identity,
    sign_request,
)
from covey.identity.unlock_keys import new_unlock_key, parse_unlock_key
from covey.io import host_key
from covey.model.cluster import bootstrap, store_access
from covey.model.cluster.store_access import Credential, StoreAccess
from covey.model.specs import ClusterSpec
from covey.model.states import Availability, NodeRole
from manager.raft.entry import PersistentState
from manager.raft.io.member_files import open_files, read_state
from manager.raft.io.sqlite_log import SqliteLog
from node import autolock, lock_operations, membership
from node.daemon import Daemon
from node.membership import HostMembership
from node.new_cluster import create_cluster
from node.processes import Processes
from node.settings import DaemonSettings
from tests.support.store import raft_files

KEY, NEXT_KEY = new_unlock_key(), new_unlock_key()
ACCESS = StoreAccess(password=Credential("/p", b"password of etcd"), data_key=b"key of the data in etcd")
MADE = create_cluster(ClusterSpec(), new_key(), "m1", Availability.ACTIVE, Random(7), 1_700_000_000 * 10**9)
CLUSTER = MADE.bootstrap.cluster


@pytest.fixture
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """The state directory of a manager without autolock, with every file that can have a secret."""
    monkeypatch.setattr(os, "fsync", lambda _descriptor: None)
    monkeypatch.delenv("CREDENTIALS_DIRECTORY", raising=False)
    made = tmp_path / "state"
    asyncio.run(raft_files.fill(made / "manager", cluster_id=CLUSTER.id))
    membership.save(made, HostMembership(cluster_id=CLUSTER.id))
    node_identity.save(made / "identity", MADE.identity)
    bootstrap.save(made, MADE.bootstrap)
    store_access.save(made, ACCESS)
    shutil.copytree(made / "manager", made / "manager.removed")
    shutil.copy(made / "identity" / "key.pem", made / "identity" / ".key.pem.leftover")
    yield made
    host_key.forget()


class WantedProcesses(Processes):
    """Starts nothing."""

    names = frozenset[str]()

    def set_wanted(self, names: Any) -> None:
        self.names = frozenset(names)

    async def stop_all(self, leave: Any = ()) -> None:
        self.set_wanted(leave)


def restart(state: Path, key_file: str = "") -> Daemon:
    host_key.forget()
    (run := state.parent / "run").mkdir(exist_ok=True)
    settings = DaemonSettings(state_dir=str(state), run_dir=str(run), unlock_key_file=key_file)
    daemon = Daemon(settings, WantedProcesses({}, {}), [], {}, Random(1))
    asyncio.run(daemon.recover())
    return daemon


def running(daemon: Daemon) -> frozenset[str]:
    assert isinstance(daemon.processes, WantedProcesses)
    return daemon.processes.names


def unlock(daemon: Daemon, key: str) -> None:
    asyncio.run(lock_operations.unlock(daemon, key))


def log_of(state: Path) -> tuple[PersistentState, list[bytes]]:
    files = open_files(state / "manager", CLUSTER.id)
    try:
        newest = files.snapshots.newest()
        assert newest is not None
        return read_state(files.log, files.snapshots), list(newest.chunks)
    finally:
        files.close()


def content(state: Path) -> object:
    identity, first = node_identity.load(state / "identity"), bootstrap.load(bootstrap.path_in(state))
    return log_of(state), identity, first, store_access.load(state)


def all_bytes(state: Path) -> bytes:
    return b"".join(path.read_bytes() for path in state.rglob("*") if path.is_file())


def secrets_of(state: Path) -> list[bytes]:
    """All secrets, and the salts without which the log's key decrypts nothing."""
    files = open_files(state / "manager", CLUSTER.id)
    salts = [row[0] for row in files.log.database.execute("SELECT salt FROM session")]
    files.close()
    found = [MADE.identity.key_pem, CLUSTER.root_ca.key_pem.encode(), CLUSTER.join_secrets.manager.encode()]
    found += [b"password of etcd", ACCESS.data_key, (state / "manager" / "key").read_bytes()[9:41], *salts]
    assert all(each in all_bytes(state) for each in found)
    return found


def test_a_copy_of_a_locked_manager_gives_no_secret_and_does_not_start(state: Path) -> None:
    before, secrets, old_key = content(state), secrets_of(state), (state / "manager" / "key").read_bytes()
    autolock.prepare(state, KEY, CLUSTER.id)
    secrets += [KEY.encode(), host_key.current()]
    copy = Path(shutil.copytree(state, state.with_name("copy")))
    assert [each for each in secrets if each in all_bytes(copy)] == []

    daemon = restart(copy)
    assert (running(daemon), daemon.problem) == ({"agent", "dns"}, host_key.LOCKED)
    for read in (log_of, store_access.load, membership.load):
        with pytest.raises(FailedPrecondition, match="covey unlock"):
            read(copy)
    (copy / "manager" / "key").write_bytes(old_key)
    with pytest.raises(FailedPrecondition, match="encrypted with a different key"):
        log_of(copy)

    daemon = restart(state)
    unlock(daemon, KEY)
    assert (running(daemon), daemon.problem, content(state)) == ({"agent", "dns", "manager"}, "", before)


def states_when_killed(state: Path, change: Callable[[], None]) -> list[Path]:
    """Copy the state directory before each rename and removal of a change, and after the last one."""
    copies = list[Path]()

    def copy() -> None:
        copies.append(Path(shutil.copytree(state, state.with_name(f"killed{len(copies)}"))))

    def copying(original: Callable[..., None]) -> Callable[..., None]:
        def step(*arguments: Any, **options: Any) -> None:
            if "dir_fd" not in options:  # not for each file of a tree
                copy()
            original(*arguments, **options)

        return step

    with pytest.MonkeyPatch.context() as patch:
        for name in ("replace", "rename", "unlink", "rmdir"):
            patch.setattr(os, name, copying(getattr(os, name)))
        change()
    copy()
    return copies


def opened_by(state: Path, keys: list[str]) -> str:
    """Start coveyd, and return the key that unlocks it; nothing if it is not locked."""
    daemon = restart(state)
    if daemon.locked is None:
        return ""
    try:
        unlock(daemon, keys[0])
    except Unauthenticated as error:
        assert "enter the previous key" in str(error)  # noqa: PT017
        return opened_by(state, keys[1:])
    return keys[0]


@pytest.mark.parametrize(("old", "new"), [("", KEY), (KEY, NEXT_KEY), (KEY, "")], ids=["on", "rotate", "off"])
def test_a_known_key_opens_a_host_that_was_killed_at_any_step(state: Path, old: str, new: str) -> None:
    before, secrets = content(state), secrets_of(state)
    autolock.prepare(state, old, CLUSTER.id)
    opened = list[str]()
    for copy in states_when_killed(state, lambda: autolock.prepare(state, new, CLUSTER.id)):
        opened.append(opened_by(copy, [key for key in (new, old) if key]))
        assert content(copy) == before, copy
        if opened[-1]:
            assert [each for each in secrets if each in all_bytes(copy)] == [], copy
    assert opened == [old] * opened.count(old) + [new] * opened.count(new)
    assert (opened[0], opened[-1]) == (old, new)


def test_a_full_disk_leaves_the_manager_usable_and_is_not_tried_again_at_once(
    state: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def full(*_: object) -> None:
        raise ResourceExhausted("no space left")

    before, daemon = content(state), restart(state)
    follower = lock_operations.KeyFollower(daemon)
    with monkeypatch.context() as patch:
        patch.setattr(SqliteLog, "write", full)
        with pytest.raises(FailedPrecondition, match=r"cannot encrypt .*no space left"):
            asyncio.run(follower.follow(KEY))
    with pytest.raises(FailedPrecondition, match="no space left"):
        asyncio.run(follower.follow(KEY))
    assert ("manager" in running(daemon), content(state)) == (True, before)
    assert not autolock.is_protected(state)
    assert opened_by(state, [KEY]) == KEY
    assert autolock.is_protected(state)


def test_a_manager_that_was_demoted_needs_its_key_at_most_once(state: Path) -> None:
    autolock.prepare(state, KEY, CLUSTER.id)
    root = RootAuthority(MADE.identity.root_pem, CLUSTER.root_ca.key_pem.encode())
    worker, key_pem = (
        Identity(MADE.identity.identity.node_id, CLUSTER.id, NodeRole.WORKER),
        MADE.identity.key_pem,
    )
    certificate = sign_request(root, create_request(key_pem), worker, MADE.identity.not_before_ns, 10**15)
    node_identity.save(state / "identity", NodeIdentity.of(key_pem, certificate, root.certificate_pem))
    assert host_key.is_encrypted(state / "identity" / "key.pem"), "as after every renewal"
    assert opened_by(state, [KEY]) == KEY
    assert running(restart(state)) == {"agent", "dns"}
    assert opened_by(state, []) == ""
    assert not (state / "manager").exists()


def test_an_init_that_was_killed_can_be_repeated(state: Path) -> None:
    autolock.prepare(state, KEY, CLUSTER.id)
    (state / "identity" / "certificate.pem").unlink()
    assert restart(state).known is None
    autolock.prepare(state, "")
    assert b"PRIVATE KEY" in node_identity.load_or_create_key(state / "identity")


def test_wrong_keys_are_refused_and_never_logged(state: Path, caplog: pytest.LogCaptureFixture) -> None:
    autolock.prepare(state, KEY, CLUSTER.id)
    daemon = restart(state)
    for text in ("", KEY[:-1], f"{KEY}A", KEY.replace("SWMKEY-1", "SWMKEY-2"), f"{KEY[:-1]}é"):
        with pytest.raises(InvalidArgument, match="invalid key string"):
            unlock(daemon, text)
    with pytest.raises(Unauthenticated, match="invalid key provided"):
        unlock(daemon, NEXT_KEY)
    assert KEY[9:30] not in caplog.text
    assert NEXT_KEY[9:30] not in caplog.text
    unlock(daemon, f"    {KEY} \r\n")
    with pytest.raises(AlreadyExists, match="not locked"):
        unlock(daemon, KEY)
    assert parse_unlock_key(f"{KEY[:20]}\r\n{KEY[20:]}") == KEY


def test_a_damaged_lock_is_not_taken_for_a_wrong_key(state: Path) -> None:
    autolock.prepare(state, KEY, CLUSTER.id)
    lock = state / "identity" / "lock"
    lock.write_bytes(lock.read_bytes()[:-1])
    with pytest.raises(Corrupt, match="lock is damaged"):
        restart(state)
    lock.unlink()
    with pytest.raises(Corrupt, match="the file lock is missing"):
        restart(state)


def test_a_stored_key_unlocks_at_the_start(state: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    autolock.prepare(state, KEY, CLUSTER.id)
    file = state.parent / autolock.CREDENTIAL
    assert "cannot read" in autolock.find_stored_key(state, str(file))[1]
    file.write_text(f"{NEXT_KEY}\n")
    assert "no key in" in autolock.find_stored_key(state, str(file))[1]
    assert "manager" not in running(restart(state, str(file)))
    file.write_bytes(f"{NEXT_KEY}\r\n\r\n {KEY}\r\n".encode())
    assert "manager" in running(restart(state, str(file)))
    file.write_bytes(f"{KEY}\r\n".encode("utf-16"))
    assert "manager" in running(restart(state, str(file)))
    assert "manager" not in running(restart(state))
    monkeypatch.setenv("CREDENTIALS_DIRECTORY", str(file.parent))
    assert "manager" in running(restart(state))
