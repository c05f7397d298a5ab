"""`covey restore` brings back each kind of copy. However it is interrupted, the service runs on the files that it had."""

import os
import pty
import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from covey.model.names import node_name
from covey.model.states import TaskState
from devcluster import cluster, nodes, queries
from tests.support.clusters.btrfs_cluster import btrfs_cluster
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.data import database_image
from tests.support.data.backups import PASSWORD, is_reading_backup, stalled
from tests.support.data.sample_databases import POSTGRES
from tests.support.data.standbys import until_sent

pytestmark = [pytest.mark.root, pytest.mark.timeout(900), pytest.mark.usefixtures("quick_commands")]
# The cluster remembers the backups that earlier tests gave these names.
SAVED = ("--backup=@yearly keep-last=9", "--accept-risk")
ON_W1 = "--constraint=node.hostname==w1"
MOUNTS = ("--mount=source=notes,target=/a", "--mount=source=photos,target=/b")
# It does not stop while the file `hold` is in its folder.
PROGRAM = "trap 'while [ -e /gate/hold ]; do sleep 0.1; done; exit' TERM; while sleep 0.1; do :; done"


@contextmanager
def destination(dev: DevCluster, folder: Path) -> Iterator[Path]:
    (folder / "secret").write_text(f"RESTIC_REPOSITORY={folder}/root\nRESTIC_PASSWORD={PASSWORD}\n")
    dev.decline_default_backups()
    dev.covey("secret", "create", "backups", str(folder / "secret"))
    dev.covey("backup", "destination", "backups")
    yield folder / "root"


@pytest.fixture
def root(dev: DevCluster, tmp_path: Path) -> Iterator[Path]:
    with destination(dev, tmp_path) as made:
        yield made
    dev.power_on()
    dev.sweep()
    dev.covey("backup", "destination", "--rm")
    dev.covey("secret", "rm", "backups")


@contextmanager
def restoring(
    dev: DevCluster, *arguments: str, manager: str = "m1", stdin: int = subprocess.DEVNULL
) -> Iterator["subprocess.Popen[str]"]:
    argv, env = [sys.executable, "-m", "cli", "restore", *arguments], cluster.exports(dev.paths, manager)
    print("\n$ covey restore", *arguments)  # shown if the test fails
    with subprocess.Popen(
        argv,
        env=os.environ | env,
        stdin=stdin,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ) as running:
        try:
            yield running
        finally:
            running.kill()


def read_until(running: "subprocess.Popen[str]", text: str) -> None:
    for line in running.stdout:
        print(line, end="")
        if text in line:
            return
    raise AssertionError(f"the command has ended without {text!r}")


def ended(running: "subprocess.Popen[str]", code: int = 0) -> str:
    print(said := running.stdout.read(), end="")
    assert running.wait() == code, said
    return said


def restore(dev: DevCluster, *arguments: str, code: int = 0) -> str:
    with restoring(dev, *arguments) as running:
        return ended(running, code)


def shell(dev: DevCluster, script: str, name: str = "app") -> str:
    return dev.covey("exec", name, "sh", "-c", script).strip()


def write(dev: DevCluster, text: str) -> None:
    shell(dev, f"echo {text} | tee /a/rows /b/rows")


def until_it_has(dev: DevCluster, text: str, node: str = "w1") -> None:
    def is_at_rest() -> bool:
        service = dev.call(lambda client: client.get_service("app")).service
        return not (
            service.stopped or service.unloaded or (service.restore and not service.restore.has_ended)
        )

    def serving_nodes() -> list[str]:
        """The last task on a node that is down also counts as running."""
        names = {each.id: node_name(each) for each in dev.call(lambda client: client.nodes())}
        wanted = (each for each in dev.call(lambda client: client.tasks()) if each.desired_state.wants_up)
        return [names[each.node_id] for each in wanted if each.status.state is TaskState.RUNNING]

    dev.until("the end of the restore", is_at_rest, 120)
    dev.until(f"its task on {node}", lambda: serving_nodes() == [node], 120)
    assert shell(dev, "cat /a/rows /b/rows").split() == [text, text]


def create_saved(dev: DevCluster, *options: str, program: tuple[str, ...] = ()) -> None:
    """Its backups have `old`, and its volumes `new`."""
    dev.create("app", *SAVED, *MOUNTS, *options, dev.tools, *program)
    write(dev, "old")
    shell(dev, "head -c 99999 /dev/urandom >/b/large")
    dev.covey("backup", "run", "app", timeout_s=300)
    write(dev, "new")


def test_a_restore_is_undone_after_ctrl_c_and_can_be_taken_back(dev: DevCluster, root: Path) -> None:
    create_saved(dev, ON_W1)
    listed = restore(dev, "app")
    assert "app.1 has its data; to replace that, name a copy" in listed
    backup = re.search(r"^(\w+) +backup +notes, photos", listed, re.MULTILINE)[1]

    with stalled(next(root.glob("app.1.photos.*"))), restoring(dev, "app", "--from", backup) as running:
        read_until(running, "restoring volume photos")
        dev.until("the node to read it", lambda: is_reading_backup(dev, "w1"))
        running.send_signal(signal.SIGINT)
        assert "app.1 runs on the files that it had" in ended(running, 130)
    until_it_has(dev, "new")

    said = restore(dev, "app", "--from", backup)
    until_it_has(dev, "old")
    restore(dev, *re.search(r"to get them back: covey restore (.*)", said)[1].split())
    until_it_has(dev, "new")


def interrupt(dev: DevCluster, running: "subprocess.Popen[str]", how: str) -> None:
    print(f"[{how}]")
    if how == "manager":
        dev.kill("m1", "manager")
    elif how == "power":
        nodes.power_loss(dev.paths, "w1")
        dev.power_on()
    else:
        running.send_signal(signal.SIGINT if how == "Ctrl-C" else signal.SIGKILL)


@pytest.mark.campaign
@pytest.mark.parametrize("how", ["Ctrl-C", "kill", "manager", "power"])
def test_it_is_interrupted_in_each_phase(dev: DevCluster, root: Path, tmp_path: Path, how: str) -> None:
    (gate := tmp_path / "gate").mkdir()
    options = (f"--mount=type=bind,source={gate},target=/gate,readonly", "--stop-grace-period=60s")
    dump = ("--backup-command=cat /a/rows", "--backup=@yearly keep-last=9 dump-covers=/a")
    create_saved(dev, ON_W1, *options, *dump, program=("sh", "-c", PROGRAM))
    load = "cat >/a/rows; touch /a/loading; while [ -e /gate/slow ]; do sleep 0.1; done"
    arguments, code = ("app", "--from", "backup", "--command", load), {"Ctrl-C": 130, "kill": -9}.get(how, 1)

    if how != "power":  # a node that boots does not keep it from going on
        (gate / "hold").touch()
        with restoring(dev, *arguments) as running:
            read_until(running, "stopping app")
            interrupt(dev, running, how)
            ended(running, code)
        (gate / "hold").unlink()
        until_it_has(dev, "new")

    with stalled(next(root.glob("app.1.photos.*"))), restoring(dev, *arguments) as running:
        read_until(running, "restoring volume photos")
        dev.until("the node to read it", lambda: is_reading_backup(dev, "w1"))
        interrupt(dev, running, how)
        ended(running, code)
    until_it_has(dev, "new")

    (gate / "slow").touch()
    with restoring(dev, *arguments) as running:
        read_until(running, "loading the dump")
        dev.until("the load", (dev.paths.volumes("w1") / "notes/data/loading").exists, 120)
        interrupt(dev, running, how)
        ended(running, code)
    (gate / "slow").unlink()
    until_it_has(dev, "new")


@pytest.mark.campaign
def test_the_data_stays_once_it_is_restored(dev: DevCluster, root: Path, tmp_path: Path) -> None:
    (gate := tmp_path / "gate").mkdir()
    health = ("--health-cmd=test ! -e /gate/sick", "--health-interval=200ms", "--health-start-period=5m")
    create_saved(dev, ON_W1, f"--mount=type=bind,source={gate},target=/gate,readonly", *health)
    with restoring(dev, "app", "--from", "backup") as running:
        read_until(running, "stopping app")
        (gate / "sick").touch()
        read_until(running, "overall progress")
        interrupt(dev, running, "Ctrl-C")
        ended(running, 130)
    (gate / "sick").unlink()
    until_it_has(dev, "old")


@pytest.mark.campaign
def test_only_a_confirmed_plan_whose_backup_opens_stops_the_service(dev: DevCluster, root: Path) -> None:
    def answer(word: bytes, code: int) -> str:
        ours, theirs = pty.openpty()
        with open(ours, "wb", 0) as keys, open(theirs, "rb", 0):
            keys.write(word + b"\n")
            with restoring(dev, "app", "--from", "backup", stdin=theirs) as running:
                return ended(running, code)

    create_saved(dev, ON_W1)
    tasks = dev.running("app")
    assert "This is only a plan" in restore(dev, "app", "--from", "backup", "--plan")
    assert "nothing was restored" in answer(b"n", 1)
    assert dev.running("app") == tasks
    assert answer(b"y", 0).count("Plan for app.1") == 1
    until_it_has(dev, "old")

    tasks = dev.running("app")
    for pack in root.glob("app.1.photos.*/index/*"):
        pack.write_bytes(b"garbage" + pack.read_bytes()[7:])
    assert "so nothing was changed" in restore(dev, "app", "--from", "backup", code=1)
    assert dev.running("app") == tasks


@pytest.mark.campaign
def test_a_dump_of_postgresql(dev: DevCluster, root: Path) -> None:
    image = database_image.push(dev.paths, "test/postgres", POSTGRES.image())
    for name in ("db", "staging"):
        dev.create(
            *(name, *SAVED, ON_W1, f"--mount=source={name},target={POSTGRES.data}"),
            *("--backup-database=postgres", *(f"--env={k}={v}" for k, v in POSTGRES.env.items()), image),
        )
        dev.until("the server", lambda name=name: shell(dev, POSTGRES.health, name), 180)
    shell(dev, POSTGRES.asking("CREATE TABLE sales AS SELECT generate_series(1, 433)"), "db")
    dev.covey("backup", "run", "db", timeout_s=300)
    shell(dev, POSTGRES.asking("DELETE FROM sales"), "db")
    count = POSTGRES.asking("SELECT count(*) FROM sales")
    restore(dev, "db", "--from", "backup", "--into", "staging")
    assert [shell(dev, count, each) for each in ("db", "staging")] == ["0", "433"]
    restore(dev, "db", "--yes", code=1)
    restore(dev, "db", "--from", "backup")
    assert shell(dev, count, "db") == "433"


@pytest.mark.campaign
def test_a_dump_that_fills_the_disk_is_undone(tmp_path: Path) -> None:
    with btrfs_cluster(workers=1, btrfs=("w1:1g",)) as dev, destination(dev, tmp_path):
        image = database_image.push(dev.paths, "test/postgres", POSTGRES.image())
        dev.create(
            *("db", *SAVED, ON_W1, f"--mount=source=db,target={POSTGRES.data}", "--backup-database=postgres"),
            *(*(f"--env={k}={v}" for k, v in POSTGRES.env.items()), image),
        )
        dev.create("filler", ON_W1, "--mount=source=filler,target=/f", dev.tools)
        dev.until("the server", lambda: shell(dev, POSTGRES.health, "db"), 180)
        rows = "SELECT n, repeat(md5(n::text), 30) AS text FROM generate_series(1, 200000) AS n"
        shell(dev, POSTGRES.asking(f"CREATE TABLE sales AS {rows}"), "db")
        dev.covey("backup", "run", "db", timeout_s=300)
        shell(dev, POSTGRES.asking("INSERT INTO sales VALUES (0)") + " && sync", "db")
        free_kib = int(shell(dev, "df -k /f", "filler").split()[-3])
        shell(dev, f"fallocate -l {free_kib - 110_000}k /f/large", "filler")
        said = restore(dev, "db", "--from", "backup", code=1)
        assert "the node's disk is full" in said
        assert "db.1 runs on the files that it had" in said
        count = POSTGRES.asking("SELECT count(*) FROM sales")
        dev.until("all rows", lambda: shell(dev, count, "db") == "200001", 180)


@pytest.mark.campaign
def test_the_copies_on_other_nodes(tmp_path: Path) -> None:
    def lose(node: str) -> None:
        nodes.power_loss(dev.paths, node)
        dev.until(f"{node} to be down", lambda: node not in queries.ready(dev.paths))

    with btrfs_cluster(managers=3, btrfs=("w1:1g", "w2:1g")) as dev, destination(dev, tmp_path) as root:
        dev.covey("node", "update", "--availability", "pause", "w2")
        create_saved(dev, "--standby=1s", "--constraint=node.role==worker")
        dev.covey("node", "update", "--availability", "active", "w2")
        until_sent(dev)

        leader = queries.leader(dev.paths)
        other = next(each for each in ("m1", "m2") if each != leader)
        with (
            stalled(next(root.glob("app.1.photos.*"))),
            restoring(dev, "app", "--from", "backup", manager=other) as running,
        ):
            read_until(running, "restoring volume photos")
            dev.until("the node to read it", lambda: is_reading_backup(dev, "w1"))
            nodes.power_loss(dev.paths, leader)
            assert "app.1 runs on the files that it had" in ended(running, 1)
        dev.power_on()
        until_it_has(dev, "new")

        until_sent(dev)
        restore(dev, "app", "--from", "standby")
        until_it_has(dev, "new", "w2")

        write(dev, "sent")
        until_sent(dev, 120)
        lose("w2")
        restore(dev, "app")
        until_it_has(dev, "sent", "w1")

        write(dev, "later")
        dev.power_on()
        restore(dev, "app", "--yes", code=1)
        restore(dev, "app", "--from", "w2")
        until_it_has(dev, "sent", "w2")

        dev.covey("service", "update", "--constraint-add", "node.hostname==w2", "app")
        listed = restore(dev, "app")
        entries = {
            m[2]: m[1] for m in list(re.finditer(r"^(\w+) +trash on w1 +(\w+)", listed, re.MULTILINE))[::-1]
        }
        restore(dev, "app", *(f"--from={each}" for each in entries.values()))
        until_it_has(dev, "later", "w2")


@pytest.mark.campaign
def test_an_old_copy_and_a_lost_node(dev: DevCluster, root: Path) -> None:
    dev.covey("node", "update", "--availability", "pause", "w2")
    create_saved(dev, "--constraint=node.role==worker")
    dev.covey("node", "update", "--availability", "active", "w2")
    nodes.power_loss(dev.paths, "w1")
    dev.until("w1 to be down", lambda: "w1" not in queries.ready(dev.paths))
    with stalled(next(root.glob("app.1.photos.*"))), restoring(dev, "app") as running:
        read_until(running, "restoring volume photos")
        dev.until("the node to read it", lambda: is_reading_backup(dev, "w2"))
        running.send_signal(signal.SIGINT)
        assert "app.1 stays closed" in ended(running, 130)
    restore(dev, "app")
    until_it_has(dev, "old", "w2")
    assert "cannot be reached: node w1 is down" in restore(dev, "app", "--from", "w1", code=1)
    dev.power_on()
    restore(dev, "app", "--from", "w1")
    until_it_has(dev, "new")

    archive = root.with_name("archive.tar")
    write(dev, "copied")
    for volume in ("notes", "photos"):  # a directory that stays on its node
        dev.covey("volume", "backup", "--node", "w1", "-o", str(archive), volume)
        dev.covey("volume", "restore", "--node", "w2", volume, str(archive))
        archive.unlink()
    write(dev, "last")
    assert "old copy on w2" in restore(dev, "app")
    restore(dev, "app", "--from", "w2")
    until_it_has(dev, "copied", "w2")
