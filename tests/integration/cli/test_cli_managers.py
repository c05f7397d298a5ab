"""Tests what `covey` shows of managers, and backups, with a real control API and simulated managers."""

import json
import os
import pty
import select
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from covey.model.objects import Node, NodeDescription, NodeStatus
from covey.model.states import NodeState
from covey.v1 import control_pb2 as pb
from tests.support.commands.cli_command import TIMEOUT_S, covey
from tests.support.commands.fake_cluster import FakeCluster, managers_line
from tests.support.runs.leftovers import prefix


@pytest.fixture
def fake_cluster() -> Iterator[FakeCluster]:
    with TemporaryDirectory(prefix=f"{prefix()}-climgr-") as folder, FakeCluster(Path(folder)) as made:
        yield made


def test_the_status_of_healthy_managers(fake_cluster: FakeCluster) -> None:
    shown, _ = covey(fake_cluster, "cluster", "status")
    assert "Quorum: yes (2 of 2 managers respond)" in shown
    assert "Leader: m1 (m1.example:2377)" in shown
    assert [line.split()[-2:] for line in shown.splitlines() if ".example:" in line][1:] == [
        ["Leader", "0"],
        ["Reachable", "2"],
        ["Joining", "2"],
    ]
    (told,) = json.loads(covey(fake_cluster, "cluster", "status", "--format", "json")[0])
    assert (told["has_quorum"], told["term"], told["epoch"]) == (True, 3, 1)
    assert told["managers"][0]["reachability"] == "reachable"


def test_the_status_without_a_quorum_has_exit_code_1_and_a_remedy(fake_cluster: FakeCluster) -> None:
    fake_cluster.status = pb.GetClusterStatusResponse(
        managers=[
            managers_line("m1"),
            managers_line("m2", answers=False),
            managers_line("m3", answers=False),
        ],
        answered_by="m1".ljust(25, "0"),
        leader_silent_ms=65_000,
        problems=[
            pb.ClusterProblem(
                severity="critical",
                title="Managers",
                cause="2 of 3 managers do not answer: m2, m3. Bring one of them back",
            )
        ],
    )
    shown, _ = covey(fake_cluster, "cluster", "status", code=1)
    assert "Quorum: no (1 of 3 managers respond)" in shown
    assert "Leader: none" in shown
    assert "last heard from a leader 1 minute ago" in shown
    assert "2 of 3 managers do not answer: m2, m3. Bring one of them back" in shown


def test_nodes_are_listed_with_their_manager_status(fake_cluster: FakeCluster) -> None:
    fake_cluster.status.managers[1].node_id = "w1".ljust(25, "0")
    del fake_cluster.status.managers[2]
    shown, _ = covey(fake_cluster, "node", "ls")
    assert [line.split()[-2] for line in shown.splitlines()[1:]] == ["Leader", "Reachable"]


def test_promotion_waits_until_the_node_can_vote_and_prints_each_step(fake_cluster: FakeCluster) -> None:
    said, err = covey(fake_cluster, "node", "promote", "-d", "w1")
    assert "w1 will become a manager" in said
    fake_cluster.status.managers[2].voter = True
    said, err = covey(fake_cluster, "node", "promote", "w1", "nosuch", code=1)
    assert "nosuch" in err
    said, _ = covey(fake_cluster, "node", "demote", "w1")
    assert "w1 is now a worker" in said
    assert "w1 is already a worker" in covey(fake_cluster, "node", "demote", "w1")[0]
    assert "last" in covey(fake_cluster, "node", "demote", "m1", code=1)[1]


def test_a_backup_is_complete_and_private_and_replaces_an_older_one(
    fake_cluster: FakeCluster, tmp_path: Path
) -> None:
    file = tmp_path / "backup"
    file.write_text("an older one")
    _, err = covey(fake_cluster, "cluster", "backup", str(file), code=2)
    assert "--passphrase-file FILE, or add --unencrypted" in err
    assert file.read_text() == "an older one"
    said, _ = covey(fake_cluster, "cluster", "backup", "--unencrypted", str(file))
    assert "keys" in said
    assert file.read_bytes().startswith(b"COVEY-BACKUP 1\n")
    assert file.stat().st_mode & 0o777 == 0o600
    assert [path.name for path in tmp_path.iterdir()] == ["backup"]
    assert "is restored" in covey(fake_cluster, "cluster", "restore", str(file))[0]
    _, err = covey(
        fake_cluster, "cluster", "backup", "--unencrypted", str(tmp_path / "nowhere" / "backup"), code=1
    )
    assert "cannot write" in err


def test_a_backup_with_a_passphrase_is_restored_with_it_alone(
    fake_cluster: FakeCluster, tmp_path: Path
) -> None:
    file, passphrase, other = (str(tmp_path / name) for name in ("backup", "passphrase", "other"))
    Path(passphrase).write_bytes(b"correct horse\r\n")
    Path(other).write_text("\n")
    said, err = covey(fake_cluster, "cluster", "backup", "--passphrase-file", passphrase, file)
    assert ("encrypted" in said, err) == (True, "")
    assert Path(file).read_bytes().startswith(b"COVEY-BACKUP encrypted 1\n")
    restore = ("cluster", "restore", "--advertise-addr", "192.0.2.1")
    assert "is restored" in covey(fake_cluster, *restore, "--passphrase-file", passphrase, file)[0]
    assert "--passphrase-file FILE" in covey(fake_cluster, *restore, file, code=1)[1]
    _, err = covey(fake_cluster, *restore, "--passphrase-file", other, file, code=2)
    assert f"{other} is empty" in err
    Path(other).write_text("wrong horse")
    _, err = covey(fake_cluster, *restore, "--passphrase-file", other, file, code=1)
    assert "passphrase is wrong" in err
    assert "horse" not in err
    both = ("cluster", "backup", "--unencrypted", "--passphrase-file", passphrase, file)
    assert "not both" in covey(fake_cluster, *both, code=2)[1]
    covey(fake_cluster, "cluster", "backup", "--unencrypted", file)
    assert "not encrypted" in covey(fake_cluster, *restore, "--passphrase-file", passphrase, file, code=1)[1]


@pytest.mark.campaign
def test_a_terminal_asks_for_the_passphrase(fake_cluster: FakeCluster, tmp_path: Path) -> None:
    file, passphrase = tmp_path / "backup", tmp_path / "passphrase"
    passphrase.write_text("correct horse")
    covey(fake_cluster, "cluster", "backup", "--passphrase-file", str(passphrase), str(file))
    terminal, end = pty.openpty()
    try:
        process = subprocess.Popen(
            [sys.executable, "-m", "cli", "cluster", "restore", str(file)],
            env={**os.environ, "COVEY_HOST": fake_cluster.host},
            stdin=end,
            stdout=end,
            stderr=end,
            start_new_session=True,
        )
        os.close(end)
        asked = shown_until(terminal, "Passphrase of ")
        os.write(terminal, b"correct horse\n")
        asked += shown_until(terminal, "is restored")
        assert "horse" not in asked
        assert process.wait(TIMEOUT_S) == 0
    finally:
        os.close(terminal)


def shown_until(terminal: int, words: str) -> str:
    shown = ""
    while words not in shown:
        ready, _, _ = select.select([terminal], [], [], TIMEOUT_S)
        assert ready, shown
        shown += os.read(terminal, 4096).decode()
    return shown


def test_a_forced_new_cluster_keeps_all_settings(fake_cluster: FakeCluster) -> None:
    said, _ = covey(fake_cluster, "init", "--force-new-cluster")
    assert "now the only manager" in said
    _, err = covey(fake_cluster, "init", "--force-new-cluster", "--data-path-port", "5000", code=2)
    assert "keeps all settings" in err


def test_an_address_is_changed(fake_cluster: FakeCluster) -> None:
    said = covey(fake_cluster, "node", "set-address", "--advertise-addr", "192.0.2.1")[0]
    assert (
        "cannot learn it. Run this on them:\n\n    covey node set-address --manager-addr 192.0.2.1:2377\n"
        in said
    )
    assert "accepts this node" in covey(fake_cluster, "node", "set-address", "--manager-addr", "192.0.2.2")[0]
    covey(fake_cluster, "node", "set-address", "--advertise-addr", "eth0:2377", "--data-path-addr", "eth1")
    assert "use --advertise-addr" in covey(fake_cluster, "node", "set-address", code=2)[1]


def test_a_worker_that_is_down_with_an_expired_certificate_is_named(fake_cluster: FakeCluster) -> None:
    node = Node(
        id="x" * 25,
        description=NodeDescription(hostname="late"),
        status=NodeStatus(NodeState.DOWN),
        certificate_expires_at_ns=86_400 * 10**9,
    )
    fake_cluster.change(lambda draft: draft.put(node))
    for command in (["ls"], ["inspect", "late"]):
        _, warnings = covey(fake_cluster, "node", *command)
        assert "the certificate of late expired on 1970-01-02 00:00 UTC; on each such node, run" in warnings
