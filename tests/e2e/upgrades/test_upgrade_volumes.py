"""The upgrade from 0.8.0 moves no file and stops no task, and a host that is lost meanwhile is recovered."""

import os
import signal
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from covey.client.cluster import ClusterClient
from covey.client.stored_volumes import read_volumes
from covey.model.names import node_name
from covey.model.objects import Node, Volume
from covey.model.states import VolumeState
from devcluster import nodes, queries
from tests.support.clusters import traces
from tests.support.clusters.locked_managers import restart
from tests.support.clusters.managers import SeveralManagers, several_managers
from tests.support.data import database_image, database_services, row_writer
from tests.support.data.sample_databases import POSTGRES
from tests.support.data.standbys import until_sent
from tests.support.releases.released import V0_8, Release

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(1800)]

WRITERS = {"split": ("w1", "w2"), "mirrored": ("m3",), "away": ("w3",)}
"""The services that write rows to the volumes of their names, and their nodes."""


@pytest.fixture
def release(tmp_path: Path) -> Release:
    return Release(tmp_path / "released", V0_8)


@pytest.fixture
def dev(release: Release) -> Iterator[SeveralManagers]:
    with ExitStack() as stack:
        with release.for_new_nodes():
            dev = stack.enter_context(several_managers("uv", workers=3, btrfs=("m3:1g", "w2:1g", "w3:1g")))
        yield dev


def test_every_task_keeps_its_files(dev: SeveralManagers, release: Release) -> None:
    with release.as_command():
        away = _fill(dev)
    saved, places = database_services.rows(dev, "postgres"), _places(dev)
    containers = dev.processes("postgres") | dev.processes("split")
    assert any(".trash" in path for _, path, _ in places), "the pinned copy is among them"
    assert _states(dev, "postgres") == {"w1": VolumeState.OLD, "w2": VolumeState.READY}, "from an old manager"

    for node in ("w1", "m1", "m2"):
        _upgrade(dev, node)
    _go_on_under_a_new_leader(dev)
    before_loss = len(row_writer.rows(dev, "m3", "mirrored"))
    until_sent(dev)
    assert _places(dev) == places
    nodes.power_loss(dev.paths, "m3")
    dev.until("m3 to be down", lambda: "m3" not in queries.ready(dev.paths))
    assert "covey node demote" in dev.refused("node", "recover", "--yes", "m3")
    dev.covey("node", "demote", "m3", timeout_s=120)
    dev.until("the migration", lambda: dev.call(ClusterClient.cluster).volumes_migrated)
    _upgrade(dev, "w2")
    dev.until("the marks", lambda: all(e.is_marked for e in _volumes(dev, "split").values()))

    assert {each for each in _places(dev) if each[0] != "m3"} == {each for each in places if each[0] != "m3"}
    assert _states(dev, "postgres") == {"w1": VolumeState.OLD, "w2": VolumeState.READY}
    assert _is_pinned(dev, "away")
    assert "split" in " ".join(each.service for each in dev.call(lambda c: c.status(problems=True)).problems)
    dev.covey("node", "recover", "--yes", "m3", timeout_s=180)
    recovered = _until_writing(dev, "mirrored", "w2")
    assert recovered > before_loss

    with release.for_new_nodes():
        nodes.boot(dev.paths, "w3")
    _until_writing(dev, "away", "w3", after=len(away) + 10)
    _upgrade(dev, "w3")
    dev.until("the mark", lambda: _volumes(dev, "away")["w3"].is_marked)
    assert row_writer.rows(dev, "w3", "away")[: len(away)] == away != []
    assert dev.processes("postgres") | dev.processes("split") == containers, "the same processes"
    assert database_services.rows(dev, "postgres") == saved
    counts = [_until_writing(dev, "split", node) for node in WRITERS["split"]]
    print(
        f"rows: postgres {len(saved.splitlines())}, split {counts}, mirrored {before_loss}, away {len(away)}"
    )

    dev.covey("volume", "rm", "--force", "--node", "w1", "postgres")
    dev.covey("volume", "move", "postgres", "--to", "w1", timeout_s=180)
    database_services.until_healthy(dev, "postgres")
    assert (dev.running("postgres")[0].node, database_services.rows(dev, "postgres")) == ("w1", saved)


def _fill(dev: SeveralManagers) -> list[list[str]]:
    """Leave a moved database, split replicas, a standby, and a pinned copy of a volume whose node is down.

    Returns the rows of that volume.
    """
    dev.covey("volume", "create", "--node", "w1", "postgres")
    dev.create(
        *("postgres", f"--mount=source=postgres,target={POSTGRES.data}"),
        *(f"--env={key}={value}" for key, value in POSTGRES.env.items()),
        database_image.push(dev.paths, "test/postgres", POSTGRES.image()),
    )
    database_services.until_healthy(dev, "postgres")
    dev.covey("volume", "move", "postgres", "--to", "w2", timeout_s=180)
    database_services.until_healthy(dev, "postgres")
    database_services.shell(dev, "postgres", POSTGRES.asking(POSTGRES.fill))
    apart = ("--constraint=node.role==worker", "--constraint=node.hostname!=w3", "--replicas-max-per-node=1")
    _write(dev, "split", "--replicas=2", *apart)
    _write(dev, "mirrored", "--standby=1s", "--constraint=node.hostname!=w3")
    _write(dev, "away", "--standby=1s", "--constraint=node.role==worker")
    until_sent(dev)
    dev.covey("service", "update", "--standby=off", "away")
    dev.until("the former standby in the trash", lambda: "away" in dev.covey("trash", "ls"))
    away = row_writer.rows(dev, "w3", "away")
    nodes.power_loss(dev.paths, "w3")
    dev.until("its pin", lambda: _is_pinned(dev, "away"))
    return away


def _write(dev: SeveralManagers, name: str, *options: str) -> None:
    if len(WRITERS[name]) == 1:
        dev.covey("volume", "create", "--node", *WRITERS[name], name)
    mounts = (f"--mount=source={name},target=/rows", "--mount=type=tmpfs,target=/files")
    script = row_writer.WRITER.replace("sleep 0.1", "sleep 0.5")
    dev.create(name, *options, *mounts, "--env=NODE={{.Node.Hostname}}", dev.tools, "sh", "-c", script)
    for node in WRITERS[name]:
        _until_writing(dev, name, node)


def _go_on_under_a_new_leader(dev: SeveralManagers) -> None:
    """Beside a manager of 0.8.0, a task restarts at its home, and other decisions wait or are refused."""
    if dev.leader() == "m3":
        nodes.pause(dev.paths, "m3", "manager")
        dev.until("another leader", lambda: queries.leader(dev.paths, "m1") not in ("", "m3"))
        nodes.resume(dev.paths, "m3")
    dev.until_managers_answer()
    (old,) = dev.running("mirrored")
    os.kill(traces.containers(dev.paths, "m3")[old.id].pid, signal.SIGKILL)
    (new,) = dev.until("its successor", lambda: [e for e in dev.running("mirrored") if e.id != old.id])
    assert new.node == "m3"
    assert "upgrade m3 first" in dev.refused("volume", "move", "postgres", "--to", "w1")
    assert not dev.call(ClusterClient.cluster).volumes_migrated


def _upgrade(dev: SeveralManagers, node: str) -> None:
    restart(dev, node)

    def is_upgraded() -> bool:
        found = dev.call(ClusterClient.nodes)
        return any(node_name(each) == node and each.description.feature_level > 8 for each in found)

    dev.until(f"the new agent of {node}", is_upgraded)


def _until_writing(dev: SeveralManagers, name: str, node: str, after: int = 0) -> int:
    """Wait for a new row of a node, check that none is missing, and return their number."""

    def written() -> list[list[str]]:
        found = row_writer.rows(dev, node, name)
        return found if len(found) > after and found[-1][1:2] == [node] else []

    found = dev.until(f"a row of {name} on {node}", written)
    assert [int(each[0]) for each in found] == list(range(1, len(found) + 1))
    return len(found)


def _places(dev: SeveralManagers) -> set[tuple[str, str, int]]:
    """The directory of each volume and entry of the trash, with its inode."""
    return {
        (node, str(path), path.stat().st_ino)
        for node in dev.config.nodes
        for pattern in ("[!.]*/data", ".trash/*")
        for path in dev.paths.volumes(node).glob(pattern)
    }


def _volumes(dev: SeveralManagers, name: str) -> dict[str, Volume]:
    stored = dev.call(lambda client: read_volumes(client, name))
    return {node_name(node): each for each in stored.all(Volume) if (node := stored.get(Node, each.home))}


def _states(dev: SeveralManagers, name: str) -> dict[str, VolumeState]:
    return {node: each.state for node, each in _volumes(dev, name).items()}


def _is_pinned(dev: SeveralManagers, name: str) -> bool:
    return any(each.is_pinned for each in dev.call(lambda client: client.list_known_copies([name])))
