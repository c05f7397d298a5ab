"""Moves of volumes that fail or are killed: one whole copy counts, and the same command works afterwards."""

import asyncio
import os
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from covey import limits
from covey.client.cluster import ClusterClient
from covey.client.host import Host
from covey.client.manager_connection import open_manager
from covey.client.stored_volumes import read_volumes
from covey.client.volume_moves import MoveStep, VolumeMover
from covey.client.volume_removal import remove_volumes
from covey.client.volumes import NodeVolume
from covey.errors import FailedPrecondition
from covey.model.objects import Volume
from covey.model.states import VolumeState
from tests.support.clusters.dev_cluster import DevCluster

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]
MOVE = ("volume", "move", "moving", "--to", "w2")
FILE_BYTES = 64 << 20


@pytest.fixture(autouse=True)
def _volume_on_w1(dev: DevCluster) -> Iterator[None]:
    dev.covey("volume", "create", "--node", "w1", "--label", "tier=db", "moving")
    dev.until("its report", lambda: counting(dev))
    yield
    dev.power_on()
    dev.covey("node", "update", "--availability", "active", "w1")
    dev.sweep()
    dev.until("its removal", lambda: dev.covey("volume", "rm", "--force", "moving") is not None)
    dev.until_none("volumes", lambda: counting(dev))
    if entries := [str(each["id"]) for each in dev.rows("trash", "ls") if each["name"] == "moving"]:
        dev.covey("trash", "rm", "--force", *entries)


def files(dev: DevCluster, node: str) -> Path:
    return dev.paths.state(node) / "volumes/moving/data"


def counting(dev: DevCluster) -> list[str]:
    """The nodes whose copy counts, once no move is under way."""
    volumes = list(dev.call(lambda client: read_volumes(client, "moving")).all(Volume))
    at_rest = not any(each.operation for each in volumes)
    return [each.home_name for each in volumes if at_rest and each.state is not VolumeState.OLD]


async def move_to_w2(dev: DevCluster, show: Callable[[MoveStep], None], timeout_s: float = 60) -> None:
    async with open_manager(Host(dev.paths.socket("m1"))) as channel:
        cluster = ClusterClient(channel)
        nodes = await cluster.get_node("w1"), await cluster.get_node("w2")
        (planned,) = await cluster.plan_volume_moves(["moving"], nodes[1].id, nodes[0].id)
        await VolumeMover(channel, planned, nodes, {"moving": NodeVolume("moving")}, (), show).run(timeout_s)


def test_a_move_is_undone_from_the_trash_and_a_removal_takes_only_the_old_copy(dev: DevCluster) -> None:
    (files(dev, "w1") / "rows").write_text("first")
    dev.create("db", "--mount", "source=moving,target=/data", dev.tools, "idle")
    assert "stays in the trash of w1" in dev.covey(*MOVE)
    (files(dev, "w2") / "rows").write_text("second")
    for node, rows in (("w1", "first"), ("w2", "second")):
        assert f"on {node} is now the active copy" in dev.covey("volume", "use", "moving", "--node", node)
        assert (list(dev.spread("db")), (files(dev, node) / "rows").read_text()) == ([node], rows)
    for node in ("w1", "w2"):  # no move waits for a person to remove an old copy
        dev.covey("volume", "move", "moving", "--to", node)
        assert (list(dev.spread("db")), (files(dev, node) / "rows").read_text()) == ([node], "second")
    dev.until("the retirement", lambda: not files(dev, "w1").exists())
    dev.covey("volume", "rm", "--node", "w1", "moving")
    assert (counting(dev), list(dev.spread("db"))) == (["w2"], ["w2"])


def test_the_plan_of_a_drain_shows_the_move_that_then_happens(dev: DevCluster) -> None:
    (files(dev, "w1") / "rows").write_bytes(bytes(2_000_000))
    dev.create(
        "db", "--mount", "source=moving,target=/data", "--constraint=node.role==worker", dev.tools, "idle"
    )
    drain, before = ("node", "update", "--availability", "drain", "--move-volumes", "w1"), dev.running("db")
    plan = dev.covey(*drain, "--plan")
    assert "volume moving to w2: 2" in plan
    assert "the tasks of db that use the data are stopped" in plan
    assert "on w2" in plan.partition("Service db:")[2]
    assert (counting(dev), dev.running("db")) == (["w1"], before)
    dev.covey(*drain)
    assert (counting(dev), list(dev.spread("db"))) == (["w2"], ["w2"])


def test_a_removal_says_if_its_node_has_too_many_volumes_to_report_it(
    dev: DevCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    dev.covey("volume", "create", "--node", "w1", "surplus")
    monkeypatch.setattr(limits, "volumes_reported_max", 0)
    (note,) = dev.call(lambda client: remove_volumes(client, ["surplus"])).notes
    assert "track only 0 volumes of node w1" in note


def test_a_copy_that_differs_does_not_count_and_the_next_move_replaces_it(dev: DevCluster) -> None:
    (rows := files(dev, "w1") / "rows").write_text("1")
    dev.covey("volume", "create", "--node", "w2", "moving")
    (files(dev, "w2") / "by hand").touch()
    assert "node w2 has a volume moving already" in dev.refused(*MOVE, "--from", "w1")
    dev.covey("volume", "rm", "--node", "w2", "moving")
    assert counting(dev) == ["w1"]

    def write_meanwhile(step: MoveStep) -> None:
        # Write only once, before the nodes read. The step repeats with their progress, also at 0 bytes.
        if step.text == "verifying moving" and rows.read_text() == "1":
            rows.write_text("2")

    with pytest.raises(FailedPrecondition, match="the copy of volume moving on node w2 differs"):
        asyncio.run(move_to_w2(dev, write_meanwhile))
    assert counting(dev) == ["w1"]
    assert "covey volume rm --node w1 moving" in dev.covey(*MOVE)
    assert (counting(dev), (files(dev, "w2") / "rows").read_text()) == (["w2"], "2")
    dev.until("the retirement", lambda: not files(dev, "w1").exists())
    assert [row["node"] for row in dev.rows("volume", "ls", "--filter", "label=tier=db")] == ["w2"]


def start_writer(dev: DevCluster) -> bytes:
    """Start a service that notes its node whenever it starts, and takes a second to stop. Returns the data."""
    (files(dev, "w1") / "rows").write_bytes(data := os.urandom(FILE_BYTES))
    script = "echo $NODE >> /data/runs; trap 'sleep 1; exit' TERM; while sleep 0.1; do :; done"
    dev.create(
        *(
            "db",
            "--data-wait",
            "90s",
            "--mount",
            "source=moving,target=/data",
            "--env",
            "NODE={{.Node.Hostname}}",
        ),
        *(dev.tools, "sh", "-c", script),
    )
    dev.until("its first run", lambda: runs(dev, "w1") == ["w1"])
    return data


def runs(dev: DevCluster, node: str) -> list[str]:
    return (files(dev, node) / "runs").read_text().split() if (files(dev, node) / "runs").exists() else []


@contextmanager
def command_until(dev: DevCluster, moment: str, *arguments: str) -> Iterator[subprocess.Popen[str]]:
    """Run `covey` until it prints a line that begins so."""
    argv = [sys.executable, "-m", "cli", "-H", f"unix://{dev.paths.socket('m1')}", *arguments]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as command:
        assert command.stdout is not None
        assert any(line.startswith(moment) for line in command.stdout), command.communicate()
        if moment == "copying":  # the line comes before the first byte
            stage = files(dev, "w2").with_name("restore")
            dev.until("files on their way", lambda: stage.exists() or command.poll() is not None)
        yield command


def assert_goes_on(dev: DevCluster, data: bytes, *again: str) -> None:
    """The service comes back by itself with all of its data, and the command can be completed."""
    dev.until_agents_answer()
    (node,) = dev.until("the end of the move", lambda: counting(dev))
    dev.until("the second run", lambda: runs(dev, node) == ["w1", node])
    assert (files(dev, node) / "rows").read_bytes() == data
    if node == "w1":
        dev.covey(*again)
        (node,) = counting(dev)
        dev.until("the third run", lambda: runs(dev, node) == ["w1", "w1", node])
        assert (files(dev, node) / "rows").read_bytes() == data
    assert list(dev.spread("db")) == [node] != ["w1"]


@pytest.mark.campaign
@pytest.mark.parametrize("moment", ["waiting for db.1", "copying", "verifying"])
@pytest.mark.parametrize("victim", ["command", "m1 manager", "w1 agent", "w2 agent"])
def test_whoever_is_killed_the_service_comes_back_with_its_data(
    dev: DevCluster, victim: str, moment: str
) -> None:
    data = start_writer(dev)
    with command_until(dev, moment, *MOVE, "--detach") as command:
        if victim == "command":
            command.kill()
        else:
            dev.kill(*victim.split())
        print(command.communicate())
    assert_goes_on(dev, data, *MOVE)


@pytest.mark.campaign
def test_ctrl_c_calls_the_move_off_at_once(dev: DevCluster) -> None:
    data = start_writer(dev)
    with command_until(dev, "waiting for db.1", *MOVE) as command:
        command.send_signal(signal.SIGINT)
        assert "The move was cancelled: volume moving stays on node w1" in command.communicate()[1]
    assert (command.returncode, counting(dev)) == (130, ["w1"])
    assert_goes_on(dev, data, *MOVE)


@pytest.mark.campaign
def test_a_command_that_wakes_up_after_its_lease_replaces_nothing(dev: DevCluster) -> None:
    data = start_writer(dev)
    with command_until(dev, "waiting for db.1", *MOVE) as command:
        command.send_signal(signal.SIGSTOP)
        try:
            assert_goes_on(dev, data, *MOVE)
        finally:
            command.send_signal(signal.SIGCONT)
        assert command.communicate()[1] == "", "another command has brought the volume where this one should"
    assert (command.returncode, counting(dev), runs(dev, "w2")) == (0, ["w2"], ["w1", "w1", "w2"])


@pytest.mark.campaign
def test_a_drain_that_is_killed_leaves_no_task_without_its_data(dev: DevCluster) -> None:
    data = start_writer(dev)
    dev.covey("service", "update", "--detach", "--data-wait", "0", "db")
    dev.covey("service", "update", "--detach", "--constraint-add", "node.role==worker", "db")
    drain = ("node", "update", "--availability", "drain", "--move-volumes", "w1")
    with command_until(dev, "copying", *drain) as command:
        command.kill()
    assert_goes_on(dev, data, *drain)
    assert "Drain" in dev.covey(*drain) + dev.covey("node", "ls")


@pytest.mark.campaign
def test_a_full_disk_is_refused_and_one_that_fills_up_calls_the_move_off(dev: DevCluster) -> None:
    data, disk = start_writer(dev), dev.paths.state("w2") / "volumes"
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={FILE_BYTES * 3 // 2}", "none", disk], check=True)
    try:
        (disk / ".filler").write_bytes(data)
        assert "free, and volume moving needs 67.1MB; free some space" in dev.refused(*MOVE)
        (disk / ".filler").unlink()
        with command_until(dev, "waiting for db.1", *MOVE) as command:
            command.send_signal(signal.SIGSTOP)
            (disk / ".filler").write_bytes(data)
            command.send_signal(signal.SIGCONT)
            assert "No space left on device; free some space" in command.communicate()[1]
        (disk / ".filler").unlink()
        assert_goes_on(dev, data, *MOVE)
        dev.sweep()
        dev.until("its removal", lambda: dev.covey("volume", "rm", "--force", "moving"))
    finally:
        subprocess.run(["umount", "--lazy", disk], check=True)
