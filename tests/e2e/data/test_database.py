"""A real PostgreSQL keeps every row that it has acknowledged, and never shares its directory with a second server."""

import os
import signal
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from devcluster import nodes
from devcluster.fabric import Fabric
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.data.database import SERVICE, STACK, VOLUME, Database

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]

DRAIN = ("node", "update", "--availability", "drain", "--drain-deadline", "1s")  # some tasks cannot leave
CUT_S = 5.0
SLOW_STOP_S = 4.0  # enough for a second server to start, if nothing holds it


@pytest.fixture
def db(dev: DevCluster, tmp_path: Path) -> Iterator[Database]:
    made = Database(dev, tmp_path)
    made.begin()
    yield made
    dev.power_on()
    for node in dev.config.nodes:
        dev.covey("node", "update", "--availability", "active", node)


def test_a_database_keeps_its_rows(db: Database) -> None:
    for step in (update, crash, move):
        step(db)


@pytest.mark.campaign
def test_a_database_keeps_its_rows_whatever_happens(db: Database) -> None:
    assert f"Stack {STACK} is complete" in db.deploy()
    for step in (
        *(update, crash, scale_to_0_and_back, remove_and_deploy, cut_off, reboot_its_node, reboot_all, drain),
        *(move, crash, drain_with_volumes, update, start_empty_and_go_back, crash),
        *(back_up_and_restore, restore_elsewhere, reboot_all),
    ):
        started_s = time.monotonic()
        step(db)
        took_s = time.monotonic() - started_s
        print(f"{step.__name__}: {took_s:.0f} s, {len(db.acknowledged())} rows, on {db.node}", flush=True)
    db.dev.until_audit_is_clean()


def update(db: Database) -> None:
    with db.replaced():
        db.dev.covey("service", "update", "--detach", "--force", SERVICE)


def crash(db: Database) -> None:
    with db.replaced() as server:
        os.kill(server.pid, signal.SIGKILL)


def scale_to_0_and_back(db: Database) -> None:
    with db.replaced(), db.frozen():
        db.dev.covey("service", "scale", "--detach", f"{SERVICE}=0")
        db.dev.covey("service", "scale", "--detach", f"{SERVICE}=1")
        time.sleep(SLOW_STOP_S)
    assert f"{SERVICE}.2" not in db.dev.covey("service", "ps", SERVICE)


def remove_and_deploy(db: Database) -> None:
    with db.replaced(), db.frozen():
        db.dev.covey("stack", "rm", "--detach", STACK)
        db.deploy("--detach")
        time.sleep(SLOW_STOP_S)


def cut_off(db: Database) -> None:
    server, fabric = db.server(), Fabric(db.dev.paths)
    fabric.cut(db.node)
    heal_at_s = time.monotonic() + CUT_S
    db.until_it_waits()
    time.sleep(max(heal_at_s - time.monotonic(), 0))
    fabric.heal(db.node)
    db.dev.until_agents_answer()
    db.check()
    assert db.server() == server, "the same process goes on"


def reboot_its_node(db: Database) -> None:
    with db.replaced():
        nodes.power_loss(db.dev.paths, db.node)
        db.until_it_waits()
        db.dev.power_on()


def reboot_all(db: Database) -> None:
    """The node with the data is the last to return."""
    dev = db.dev
    with db.replaced():
        for node in dev.config.nodes:
            nodes.power_loss(dev.paths, node)
        for node in ("m1", db.other_worker):
            nodes.boot(dev.paths, node)
        db.until_it_waits()
        dev.power_on()


def drain(db: Database) -> None:
    with db.replaced():
        db.dev.covey(*DRAIN, db.node)
        db.until_it_waits()
        db.dev.covey("node", "update", "--availability", "active", db.node)


def move(db: Database) -> None:
    source, target = db.node, db.other_worker
    db.dev.covey("volume", "move", VOLUME, "--to", target, timeout_s=180)
    db.moved_to(target)
    _remove_copy(db, source)


def drain_with_volumes(db: Database) -> None:
    source, target = db.node, db.other_worker
    db.dev.covey("node", "update", "--availability", "pause", "m1")  # later steps cut its node's power
    db.dev.covey(*DRAIN, "--move-volumes", source, timeout_s=180)
    db.moved_to(target)
    for node in ("m1", source):
        db.dev.covey("node", "update", "--availability", "active", node)
    _remove_copy(db, source)


def start_empty_and_go_back(db: Database) -> None:
    """The empty database has no table, so it acknowledges nothing."""
    dev = db.dev
    with db.replaced():
        nodes.power_loss(dev.paths, db.node)
        db.until_it_waits()
        dev.covey("service", "start", "--empty", SERVICE, timeout_s=180)
        (empty,) = dev.until(
            "an empty database", lambda: [t for t in dev.running(SERVICE) if t.node != db.node]
        )
        assert db.query("SELECT count(*) FROM pg_tables WHERE tablename = 'orders'") == ["0"]
        dev.power_on()
        dev.covey("volume", "prune", "--force", "--all")
        assert dev.running(SERVICE) == [empty], "it does not go back by itself"
        server = db.server()
        dev.covey("volume", "use", VOLUME, "--node", db.node, timeout_s=180)
        dev.until("the end of the empty database", lambda: not server.lives)
    _remove_copy(db, empty.node, stays=False)


def back_up_and_restore(db: Database) -> None:
    with db.replaced():
        archive = _stop_and_back_up(db)
        db.check_alone()
        for file in (db.directory(db.node) / "base").glob("*/*"):
            file.unlink()
        db.dev.covey("volume", "restore", VOLUME, archive)
        db.dev.covey("service", "start", "--detach", SERVICE)


def restore_elsewhere(db: Database) -> None:
    dev, lost, target = db.dev, db.node, db.other_worker
    archive = _stop_and_back_up(db)
    nodes.power_loss(dev.paths, lost)
    dev.covey("service", "start", "--detach", SERVICE)
    db.until_it_waits()
    dev.covey("volume", "restore", "--node", target, VOLUME, archive)
    db.moved_to(target)
    dev.power_on()
    crash(db)  # the old copy is back, and must not attract it
    _remove_copy(db, lost)


def _stop_and_back_up(db: Database) -> str:
    server, archive = db.server(), str(db.dev.paths.root / "database.tar")
    db.dev.covey("service", "stop", SERVICE)
    assert not server.lives
    db.dev.covey("volume", "backup", VOLUME, "-o", archive)
    return archive


def _remove_copy(db: Database, node: str, *, stays: bool = True) -> None:
    """It stays until somebody removes it, unless the user has replaced it: then it expires."""
    db.dev.until("the retirement of the old copy", lambda: not db.directory(node).exists())
    db.check_alone()
    trashed = db.trashed(node)
    kept = [each for each in trashed if each.note.stays]
    assert len(kept) == int(stays)
    assert all((each.files / "PG_VERSION").exists() for each in kept or trashed)
    assert trashed
    if stays:
        db.dev.covey("volume", "rm", "--force", "--node", node, VOLUME)
