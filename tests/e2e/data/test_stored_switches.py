"""A switch after a loss, and its restore, finish although the command and then the leader are killed."""

import os
import pty
import select
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

import pytest

from agent.volumes.io import subvolumes
from covey.client.backups import BackupClient
from covey.client.switches import SwitchClient
from covey.model.objects import SwitchRecord
from devcluster import cluster, nodes, queries
from tests.support.clusters.btrfs_cluster import btrfs_cluster
from tests.support.clusters.dev_cluster import TIMEOUT_S, DevCluster
from tests.support.commands.outputs import output_of
from tests.support.data.backups import PASSWORD
from tests.support.data.row_writer import WRITER, rows, until_writing
from tests.support.data.standbys import until_sent

pytestmark = [
    pytest.mark.root,
    pytest.mark.campaign,
    pytest.mark.timeout(900),
    pytest.mark.usefixtures("quick_commands"),
]


@pytest.fixture
def dev(tmp_path: Path) -> Iterator[DevCluster]:
    """The service db writes on w1, and has its standby on w2. It also reads a volume that has only a backup."""
    with btrfs_cluster(managers=3, btrfs=("w1:1g", "w2:1g")) as dev:
        (tmp_path / "secret").write_text(f"RESTIC_REPOSITORY={tmp_path}/root\nRESTIC_PASSWORD={PASSWORD}\n")
        dev.decline_default_backups()
        dev.covey("secret", "create", "backups", str(tmp_path / "secret"))
        dev.covey("backup", "destination", "backups")
        dev.covey("node", "update", "--availability", "pause", "w2")
        dev.create(
            *("page", "--backup", "@yearly keep-last=1", "--constraint", "node.role==worker"),
            *("--mount", "source=pages,target=/pages", dev.tools, "sh", "-c"),
            "trap exit TERM; [ -e /pages/index ] || date > /pages/index; while sleep 0.1; do :; done",
        )
        dev.create(
            *(
                "db",
                "--standby",
                "1s",
                "--constraint",
                "node.role==worker",
                "--env",
                "NODE={{.Node.Hostname}}",
            ),
            *("--mount", "source=rows,target=/rows", "--mount", "source=files,target=/files"),
            *("--mount", "source=pages,target=/pages,readonly", dev.tools, "sh", "-c", WRITER),
        )
        dev.covey("node", "update", "--availability", "active", "w2")
        until_writing(dev, "w1")
        dev.covey("backup", "run", "page")
        yield dev


def switches(dev: DevCluster, *ids: str) -> list[SwitchRecord]:
    return dev.call(lambda client: SwitchClient(client.channel).listed(ids, node="w1"))


class Recovery(NamedTuple):
    """`covey node recover w1` on a terminal."""

    process: "subprocess.Popen[bytes]"
    terminal: int

    def read_until(self, text: str) -> None:
        said = b""
        while text.encode() not in said:
            assert select.select([self.terminal], [], [], TIMEOUT_S)[0], said.decode()
            said += os.read(self.terminal, 4096)
        print(said.decode())  # shown if the test fails


@contextmanager
def recovery(dev: DevCluster) -> Iterator[Recovery]:
    """Start the command, and kill it after the block."""
    ours, theirs = pty.openpty()
    argv = [sys.executable, "-m", "cli", "node", "recover", "w1"]
    env = os.environ | cluster.exports(dev.paths, "m1")
    with subprocess.Popen(argv, env=env, stdin=theirs, stdout=theirs, stderr=theirs) as process:
        try:
            yield Recovery(process, ours)
        finally:
            process.kill()
            os.close(ours)
            os.close(theirs)


@contextmanager
def unheard_switch(dev: DevCluster) -> Iterator[None]:
    """Ask for the switch of a plan once the target's agent is frozen."""
    plan = dev.call(lambda client: BackupClient(client.channel).plan_recovery("w1"))
    nodes.pause(dev.paths, "w2", "agent")
    try:
        dev.call(lambda client: SwitchClient(client.channel).request(plan))
        dev.until("the switch to begin", lambda: [e for e in switches(dev) if e.is_begun])
        yield
    finally:
        nodes.resume(dev.paths, "w2")


@contextmanager
def held_switch(dev: DevCluster) -> Iterator[SwitchRecord]:
    """Confirm a recovery while the target's disk takes no writes, and kill the command in mid-switch.

    Its agent must still answer, because the command plans again after the confirmation.
    """
    disk = dev.paths.volumes("w2")
    assert disk.is_mount(), "this would freeze the machine's own disk"
    subprocess.run(["fsfreeze", "--freeze", disk], check=True)
    try:
        with recovery(dev) as command:
            command.read_until("[y/N]")
            os.write(command.terminal, b"y\n")
            command.read_until("covey node recover --cancel w1")
            (record,) = dev.until("the switch to begin", lambda: [e for e in switches(dev) if e.is_begun])
        yield record
    finally:
        subprocess.run(["fsfreeze", "--unfreeze", disk], check=True)


def lose_w1(dev: DevCluster) -> None:
    until_sent(dev)
    nodes.power_loss(dev.paths, "w1")
    dev.until("the advice", lambda: "db (standby on w2)" in dev.covey("cluster", "status"))
    dev.allow_slow_restarts("30s")  # a frozen agent is not down meanwhile
    dev.kill("w2", "agent")  # its next session has that period
    dev.until("a plan", lambda: "gives up" in dev.covey("node", "recover", "--plan", "w1"))


def test_a_switch_can_be_cancelled_and_survives_its_command_and_the_leader(dev: DevCluster) -> None:
    written, page = rows(dev, "w1"), (dev.paths.volumes("w1") / "pages/data/index").read_text()
    lose_w1(dev)

    with unheard_switch(dev), recovery(dev) as watcher:
        watcher.read_until("Switching db.1")
        assert "Cancelled the switch of db.1" in output_of(dev, "service", "recover", "--cancel", "db")
        watcher.read_until("it was cancelled")
        assert watcher.process.wait(TIMEOUT_S) == 1
    assert "carry out no switch" in output_of(dev, "node", "recover", "--cancel", "w1", code=1)
    dev.until("a plan", lambda: "gives up" in dev.covey("node", "recover", "--plan", "w1"))

    with held_switch(dev) as record:
        assert [each.slot for each in record.restores] == ["page.1"]
        leader = queries.leader(dev.paths)
        nodes.power_loss(dev.paths, leader)
        (seen,) = dev.until("a new leader", lambda: switches(dev, record.id))
        assert (seen.is_switched, seen.has_ended) == (False, False)
    (ended,) = dev.until("the outcome", lambda: [e for e in switches(dev, record.id) if e.has_ended], 180)
    assert (ended.is_switched, ended.error, ended.restores[0].error) == (True, "", "")
    assert until_writing(dev, "w2")[: len(written)] == written != []
    assert (dev.paths.volumes("w2") / "pages/data/index").read_text() == page


def test_a_failed_restore_is_taken_up_again_and_survives_its_command_and_the_leader(
    dev: DevCluster,
) -> None:
    def free() -> int:
        return subvolumes.total_and_free(dev.paths.volumes("w2"))[1]

    large = os.urandom(100_000_000)
    (dev.paths.volumes("w1") / "pages/data/large").write_bytes(large)
    dev.covey("backup", "run", "page")
    written = rows(dev, "w1")
    lose_w1(dev)
    (filler := dev.paths.volumes("w2") / ".filler").touch()
    subprocess.run(["fallocate", "-l", str(free() - len(large) // 2), filler], check=True)
    assert "Switched volume" in output_of(dev, "node", "recover", "--yes", "w1", code=1)
    filler.unlink()
    subvolumes.reclaim(filler.parent)

    with recovery(dev) as command:
        command.read_until("[y/N]")
        before = free()
        os.write(command.terminal, b"y\n")
        command.read_until("covey node recover --cancel w1")
        dev.until("a part of the files", lambda: free() < before - 10_000_000)
        nodes.pause(dev.paths, "w2", "agent")
        try:
            command.process.send_signal(signal.SIGINT)
            assert command.process.wait(TIMEOUT_S) != 0
            (record,) = switches(dev)
            assert (record.is_resumed, record.restores[0].has_ended) == (True, False)
            nodes.power_loss(dev.paths, queries.leader(dev.paths))
            dev.until("a new leader", lambda: switches(dev, record.id))
        finally:
            nodes.resume(dev.paths, "w2")
    (ended,) = dev.until("the outcome", lambda: [e for e in switches(dev, record.id) if e.has_ended], 180)
    assert (ended.error, ended.restores[0].error, ended.restores[0].attempts > 2) == ("", "", True)
    assert until_writing(dev, "w2")[: len(written)] == written != []
    assert (dev.paths.volumes("w2") / "pages/data/large").read_bytes() == large
