"""`covey cluster recover --to`: its question, the hosts that it refuses, and a state with several nodes."""

import asyncio
from collections.abc import Iterator
from io import StringIO
from pathlib import Path

import pytest
from msgspec.structs import replace

from cli.app import run_command
from cli.destination_file import DestinationFile
from cli.hosts.remote_host import parse_login
from cli.recovery import new_server
from cli.recovery.new_server import RecoveryRecord
from cli.recovery.pause import confirms_loss
from covey.backups.destination import read_destination
from covey.errors import FailedPrecondition
from covey.model.objects import Node, NodeDescription, NodeStatus
from covey.model.states import NodeState
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from tests.fakes.fake_hosts import FakeHosts
from tests.support.commands.cli_command import listed
from tests.support.commands.fake_cluster import FakeCluster

SECRET = b"RESTIC_REPOSITORY=/backups\nRESTIC_PASSWORD=a-password\n"
LOGIN = parse_login("root@m1")
M1, W1, W2 = (each.ljust(25, "0") for each in ("m1", "w1", "w2"))
TO = ["cluster", "recover", "--to", "root@m1", "restic.env"]


@pytest.fixture
def hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeHosts:
    made = FakeHosts(tmp_path)
    made.add_blank("m1", tmp_path / "covey.sock")
    for name, value in made.environment().items():
        monkeypatch.setenv(name, value)
    monkeypatch.setattr(new_server, "STATE_DIRECTORY", str(tmp_path / "host state"))
    monkeypatch.chdir(tmp_path)
    Path("restic.env").write_bytes(SECRET)
    return made


@pytest.fixture
def cluster(hosts: FakeHosts) -> Iterator[FakeCluster]:
    """It runs on the host m1."""
    hosts.add_installed("m1", hosts.folder / "covey.sock")
    with FakeCluster(hosts.folder) as made:
        yield made


def refusal(capsys: pytest.CaptureFixture[str], *words: str, code: int = 1) -> str:
    assert run_command(list(words)) == code
    return capsys.readouterr().err


@pytest.mark.parametrize(
    ("by_flag", "typed", "is_gone"),
    [
        (True, "n\n", True),
        (False, "y\n", True),
        (False, "n\n", False),
        (False, "\n", False),
        (False, None, False),
    ],
)
def test_it_is_a_drill_unless_the_user_confirms_the_loss(
    by_flag: bool,
    typed: str | None,
    is_gone: bool,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.setattr("os.isatty", lambda _: typed is not None)
    monkeypatch.setattr("sys.stdin", StringIO(typed or "y\n"))
    assert confirms_loss(by_flag=by_flag) is is_gone
    said = capsys.readouterr().err
    assert ("gone for good?" in said) is (typed is not None and not by_flag)
    assert ("this is a drill" in said) is not is_gone


@pytest.mark.parametrize(
    ("words", "text"),
    [
        (
            ["cluster", "recover", "--old-server-gone", "restic.env"],
            "--old-server-gone: valid only with --to",
        ),
        (["-H", "ssh://root@m1", "cluster", "recover", "restic.env"], "name the new host by --to"),
        ([*TO, "--store", "etcd://192.0.2.9"], "without --to"),
        (["cluster", "recover", "--to", "a b", "restic.env"], "is not a login"),
        (["cluster", "recover", "--to", "root@m1", "none.env"], "cannot read none.env"),
    ],
)
def test_wrong_usage_reaches_no_host(
    hosts: FakeHosts, capsys: pytest.CaptureFixture[str], words: list[str], text: str
) -> None:
    assert text in refusal(capsys, *words, code=2)
    assert hosts.calls == ""


@pytest.mark.parametrize("path", ["data", ".trash/1/data"])
def test_a_host_with_volumes_is_left_alone_whatever_covey_host_names(
    hosts: FakeHosts, capsys: pytest.CaptureFixture[str], path: str
) -> None:
    volumes = Path(new_server.STATE_DIRECTORY, "volumes")
    for each in (".trash/1", "lost+found"):
        (volumes / each).mkdir(parents=True)
    asyncio.run(new_server.refuse_volumes(LOGIN))
    (volumes / path).touch()
    assert f"has volumes ({volumes / path})" in refusal(capsys, "-H", "ssh://lost1,ssh://lost2", *TO)
    assert hosts.installations() == []
    assert "lost1" not in hosts.calls


def test_the_secret_reaches_the_hosts_command_by_a_pipe_and_its_error_comes_back(hosts: FakeHosts) -> None:
    hosts.add_program(
        "covey", 'echo "$*" >words; cat /dev/stdin >given; echo "Error: no backups" >&2; exit 1'
    )
    asyncio.run(new_server.write_record(LOGIN, RecoveryRecord("/backups")))
    destination = DestinationFile(SECRET, read_destination(SECRET))
    with pytest.raises(FailedPrecondition, match=r"run this command again.*\nError: no backups"):
        asyncio.run(new_server.restore_state(LOGIN, destination, "a b", ["--advertise-addr=eth1"]))
    assert Path("words").read_text() == "cluster recover --advertise-addr=eth1 -- /dev/stdin a b\n"
    assert Path("given").read_bytes() == SECRET
    assert "a-password" not in hosts.calls


@pytest.mark.usefixtures("hosts")
def test_the_record_is_kept_until_it_is_removed() -> None:
    record = RecoveryRecord("/bäckups", "", M1, (W1,), {"db.1": 7})
    asyncio.run(new_server.write_record(LOGIN, record))
    assert asyncio.run(new_server.read_record(LOGIN)) == record
    Path(new_server.STATE_DIRECTORY, "recovery.json").write_text("{")
    with pytest.raises(FailedPrecondition, match=r"recovery\.json on ssh://root@m1 is damaged"):
        asyncio.run(new_server.read_record(LOGIN))
    asyncio.run(new_server.remove_record(LOGIN))
    assert asyncio.run(new_server.read_record(LOGIN)) is None


@pytest.mark.parametrize(
    ("record", "text"),
    [
        (None, "is a node of cluster"),
        (RecoveryRecord("/backups"), "is a node of cluster"),  # it was created after a run that had failed
        (RecoveryRecord("/backups", node_id=W2), "is a node of cluster"),
        (RecoveryRecord("/others", node_id=M1, old_nodes=(W1,)), "from the newest state at /others"),
    ],
)
def test_a_cluster_that_is_not_of_this_recovery_is_refused(
    cluster: FakeCluster, capsys: pytest.CaptureFixture[str], record: RecoveryRecord | None, text: str
) -> None:
    if record:
        asyncio.run(new_server.write_record(LOGIN, record))
    assert text in refusal(capsys, *TO, "--old-server-gone")
    assert len(listed(cluster, "node", "ls")) == 2


@pytest.mark.parametrize("is_first_removed", [False, True])
def test_none_of_several_nodes_is_given_up_even_the_last_that_is_left(
    cluster: FakeCluster, capsys: pytest.CaptureFixture[str], is_first_removed: bool
) -> None:
    def restored(draft: Draft) -> None:
        down = NodeStatus(state=NodeState.DOWN)
        draft.put(Node(W2, description=NodeDescription(hostname="w2"), status=down))
        draft.put(replace(get_cluster(draft), unheard_nodes=(W2,) if is_first_removed else (W1, W2)))
        if is_first_removed:
            draft.delete(Node, W1)

    cluster.change(restored)
    before = listed(cluster, "node", "ls")
    asyncio.run(new_server.write_record(LOGIN, RecoveryRecord("/backups", "", M1, (W1, W2))))
    said = refusal(capsys, *TO, "--old-server-gone")
    assert f"Nothing has been heard from {'w2' if is_first_removed else 'w1, w2'}." in said
    assert listed(cluster, "node", "ls") == before
