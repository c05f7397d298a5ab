"""Scheduled backups with the real restic, to a directory that all nodes see."""

import os
import re
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from covey.client.backups import BackupClient
from covey.model.objects import BackupSeries
from devcluster import nodes
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.data.backups import PASSWORD, plain_restic, restic_frozen
from tests.support.monitoring.dashboard import run_dashboard

pytestmark = [pytest.mark.root, pytest.mark.timeout(600), pytest.mark.usefixtures("quick_commands")]
# The cluster remembers the backups of earlier tests.
MOUNT = ("--mount", "source=saved,target=/data", "--accept-risk")
ON_W1 = ("--constraint", "node.hostname==w1")
RARELY = "@yearly keep-last=2"


@pytest.fixture
def secret(dev: DevCluster, tmp_path: Path) -> Iterator[str]:
    """The secret of a destination, which the test names."""
    (tmp_path / "secret").write_text(f"RESTIC_REPOSITORY={tmp_path}/root\nRESTIC_PASSWORD={PASSWORD}\n")
    dev.decline_default_backups()
    dev.covey("secret", "create", "backups", str(tmp_path / "secret"))
    yield "backups"
    dev.power_on()
    dev.sweep()
    dev.covey("backup", "destination", "--rm")
    dev.covey("secret", "rm", "backups")


@pytest.fixture
def root(dev: DevCluster, secret: str, tmp_path: Path) -> Path:
    """The cluster's destination."""
    dev.covey("backup", "destination", secret)
    return tmp_path / "root"


def files(dev: DevCluster, node: str) -> Path:
    return dev.paths.state(node) / "volumes/saved/data"


def series(dev: DevCluster) -> list[BackupSeries]:
    return dev.call(lambda client: BackupClient(client.channel).series())


def test_a_volume_is_saved_on_its_schedule_and_restored_on_another_node(dev: DevCluster, secret: str) -> None:
    dev.create("app", *MOUNT, *ON_W1, "--backup", "* * * * * * keep-last=1", dev.tools)
    (files(dev, "w1") / "rows").write_text("1 2 3")
    tasks = dev.running("app")
    dev.until("a backup that is due", lambda: [each for each in series(dev) if each.owed_ns])
    dev.covey("service", "update", "--detach", "--backup", RARELY, "app")  # that one stays owed
    dev.covey("backup", "destination", secret)
    (done,) = dev.until("a backup", lambda: [each for each in series(dev) if each.finished], 120)
    assert (done.error, dev.running("app")) == ("", tasks)
    dev.covey("exec", "app", "sh", "-c", "echo later > /data/rows")
    assert "exists, so nothing was copied" in dev.refused("backup", "cp", "app", "/data/rows", "app:/data")
    dev.covey("backup", "cp", "app", "/data/rows", "app:/data/earlier")
    assert dev.covey("exec", "app", "cat", "/data/earlier", "/data/rows") == "1 2 3later\n"
    dev.covey("exec", "app", "cp", "/data/earlier", "/data/rows")
    assert dev.covey("backup", "restore", "app", "--node", "w2").startswith(f"{done.id}:")
    assert (files(dev, "w2") / "rows").read_text() == "1 2 3"


def test_one_command_brings_back_what_waits_for_a_lost_node(dev: DevCluster, root: Path) -> None:
    dev.create("app", *MOUNT, *ON_W1, "--backup", RARELY, dev.tools)
    dev.covey("service", "update", "--constraint-rm", ON_W1[1], "app")
    (files(dev, "w1") / "rows").write_text("1 2 3")
    assert "missing" in dev.refused("backup", "run", "missing", "app")
    (made,) = (each for each in series(dev) if each.source.service == "app")
    assert made.good_id, "a wrong name does not keep the command from the others"
    backup = f"{made.id}:{made.good_id}"
    assert "node w1 is not down" in dev.refused("node", "recover", "w1")
    nodes.power_loss(dev.paths, "w1")
    dev.until("the advice", lambda: "covey node recover w1" in dev.covey("cluster", "status"))
    said = dev.covey("node", "recover", "w1", timeout_s=120)
    assert f"Restored {backup}" in said
    assert "Remove the node: covey node rm w1" in said
    dev.until("the task", lambda: [each for each in dev.running("app") if each.node != "w1"])
    assert dev.covey("exec", "app", "cat", "/data/rows") == "1 2 3"


def test_a_dump_and_the_files_beside_it_are_restored_into_another_service(
    dev: DevCluster, root: Path
) -> None:
    def mounts(prefix: str) -> list[str]:
        return [f"--mount=source={prefix}{each},target=/{each}" for each in ("db", "up")]

    def held(volume: str) -> dict[str, str]:
        return {
            each.name: each.read_text()
            for each in (dev.paths.state("w1") / f"volumes/{volume}/data").iterdir()
        }

    dump = ("--backup", f"{RARELY} dump-covers=/db", "--backup-command", "cat /db/rows")
    dev.create("app", *mounts("app-"), *ON_W1, *dump, dev.tools)
    dev.create("staging", *mounts("staging-"), *ON_W1, dev.tools)
    dev.covey("exec", "app", "sh", "-c", "echo 1 > /db/rows; echo 2 > /up/photo")
    dev.covey("exec", "staging", "sh", "-c", "echo 3 > /up/own")
    tasks, made = dev.running("app"), dev.covey("backup", "run", "app").split()
    load = ("backup", "restore", "app", "--into", "staging", "--command", "cat > /db/loaded")
    before = dev.running("staging")
    assert "volume staging-up has data" in dev.refused(*load)
    assert dev.running("staging") == before
    assert sorted(dev.covey(*load, "--force").split()) == sorted(made)
    assert (held("staging-db"), held("staging-up")) == ({"loaded": "1\n"}, {"photo": "2\n"})
    assert (held("app-db"), dev.running("app")) == ({"rows": "1\n"}, tasks)
    dev.covey("volume", "revert", "--force", "staging-up")
    assert held("staging-up") == {"own": "3\n"}


@pytest.mark.campaign
def test_files_and_a_dump_are_copied_out_of_a_backup(dev: DevCluster, root: Path, tmp_path: Path) -> None:
    def shell(script: str) -> str:
        return dev.covey("exec", "app", "sh", "-c", script)

    dump = ("--backup", f"{RARELY} dump-covers=none", "--backup-command", "echo rows")
    dev.create("app", *MOUNT, *ON_W1, *dump, dev.tools)
    shell("cd /data; mkdir -m 750 up; echo 1 > up/a; echo 2 > up/b; chown -R 33:44 up")
    dev.covey("backup", "run", "app", timeout_s=120)
    listed = [line.split() for line in dev.covey("backup", "files", "app").splitlines()]
    assert [each[-1] for each in listed] == ["/data", "/data/up", "/data/up/a", "/data/up/b", "dump"]
    assert listed[1][0] == "drwxr-x---"
    assert dev.covey("backup", "cp", "app", "dump", "-") == "rows\n"
    assert "has no /data/down" in dev.refused("backup", "files", "app", "/data/down")

    (here := tmp_path / "here").mkdir()
    for path in ("dump", "/data/up"):
        dev.covey("backup", "cp", "app", path, str(here))
    assert ((here / "dump").stat().st_mode & 0o777, (here / "up/b").read_text()) == (0o600, "2\n")
    assert "exists" in dev.refused("backup", "cp", "app", "/data/up/a", str(here / "dump"))
    assert (here / "dump").read_text() == "rows\n"

    shell("rm -r /data/up")
    dev.covey("backup", "cp", "app", "/data/up", "app:/data")
    assert shell("stat -c '%u:%g %a' /data/up /data/up/a") == "33:44 750\n33:44 644\n"
    shell("cd /data/up; echo changed > a; rm b; echo 3 > c")
    dev.covey("backup", "cp", "--force", "app", "/data", "app:/")
    assert shell("cat /data/up/*") == "1\n2\n3\n"


@pytest.mark.campaign
def test_a_running_service_with_an_empty_volume_is_refreshed_by_one_command(
    dev: DevCluster, root: Path
) -> None:
    dev.create("app", *MOUNT, *ON_W1, "--backup", RARELY, dev.tools)
    for name in ("staging", "worker"):
        dev.create(name, "--mount=source=staged,target=/data", "--accept-risk", *ON_W1, dev.tools)
    for text, force in (("1", ()), ("2", ("--force",))):
        (files(dev, "w1") / "rows").write_text(text)
        dev.covey("backup", "run", "app", timeout_s=120)
        dev.covey("backup", "restore", "app", "--into", "staging", *force, timeout_s=120)
        for name in ("staging", "worker"):
            dev.until_ready(name)
            assert dev.covey("exec", name, "cat", "/data/rows") == text


@pytest.mark.campaign
def test_the_last_backup_before_a_restore_stays_and_vanished_files_push_out_none(
    dev: DevCluster, root: Path
) -> None:
    def save(text: str) -> str:
        (files(dev, "w1") / "rows").write_text(text)
        return dev.covey("backup", "run", "app").strip()

    def listed() -> list[str]:
        return [f"{each['name']}:{one['id']}" for each in dev.rows("backup", "ls") for one in each["backups"]]

    dev.create("app", *MOUNT, *ON_W1, "--backup", RARELY, dev.tools)
    first, last = save("old"), save("new")
    dev.covey("service", "stop", "app")
    dev.covey("backup", "restore", "--force", first)
    after = [save("old"), save("old")]
    assert listed() == [last, *after]
    assert "last before a restore" in dev.covey("backup", "ls", "app")
    shutil.rmtree(files(dev, "w1"))
    assert "have vanished from node w1" in dev.refused("service", "start", "app")
    dev.covey("service", "start", "--empty", "app")
    dev.until("the problem", lambda: "data-left" in dev.covey("cluster", "status", "--format", "json"))
    assert set(listed()) == {last, *after}
    assert save("").partition(":")[0] != last.partition(":")[0]


@pytest.mark.campaign
@pytest.mark.parametrize("is_dump", [False, True])
def test_a_restore_ends_the_wait_for_files_that_have_vanished(
    dev: DevCluster, root: Path, is_dump: bool
) -> None:
    dump, load = ("--backup-command", "cat /data/rows"), ("--command", "cat > /data/rows")
    dev.create("app", *MOUNT, *ON_W1, "--backup", RARELY, *dump * is_dump, dev.tools)
    (files(dev, "w1") / "rows").write_text("1 2 3")
    name = dev.covey("backup", "run", "app").partition(":")[0]
    dev.covey("service", "stop", "app")
    shutil.rmtree(files(dev, "w1").parent)
    assert "have vanished from node w1" in dev.refused("service", "start", "app")
    dev.covey("backup", "restore", "app", *load * is_dump)
    dev.until("the task", lambda: dev.running("app"))
    assert dev.covey("exec", "app", "cat", "/data/rows") == "1 2 3"
    assert dev.covey("backup", "run", "app").startswith(f"{name}:"), "its series goes on"


@pytest.mark.campaign
def test_after_a_restore_has_met_damage_the_next_backup_is_whole(dev: DevCluster, root: Path) -> None:
    dev.create("app", *MOUNT, *ON_W1, "--backup", f"{RARELY} check-data=off", dev.tools)
    (files(dev, "w1") / "rows").write_bytes(rows := os.urandom(1 << 20))
    damaged = dev.covey("backup", "run", "app").strip()
    pack = max((root / damaged.partition(":")[0]).glob("data/*/*"), key=lambda each: each.stat().st_size)
    pack.write_bytes(b"garbage" + pack.read_bytes()[7:])
    assert "is damaged" in dev.refused("backup", "restore", damaged, "--node", "w2")
    dev.covey("backup", "run", "app")
    dev.covey("backup", "restore", "app", "--node", "w2")
    assert (files(dev, "w2") / "rows").read_bytes() == rows
    assert "Backups of volume saved of app.1 are damaged" in dev.covey("cluster", "status")


@pytest.mark.campaign
def test_a_series_follows_a_move_but_not_an_empty_start(dev: DevCluster, root: Path, tmp_path: Path) -> None:
    dev.create("app", *MOUNT, "--constraint", "node.role==worker", "--backup", RARELY, dev.tools)
    first = dev.running("app")[0].node
    other = "w1" if first == "w2" else "w2"
    (files(dev, first) / "rows").write_text("good")
    name = dev.covey("backup", "run", "app").partition(":")[0]
    assert "ago" in next(line for line in dev.covey("volume", "ls").splitlines() if "saved" in line)
    with run_dashboard(dev.paths.socket("m1")) as dashboard:
        assert re.search(r"(?s)Last backup.*saved.* ago", str(dashboard.request("volumes")))
    dev.covey("volume", "move", "saved", "--to", other)
    for _ in range(2):
        good = dev.covey("backup", "run", "app").strip()
        assert good.startswith(f"{name}:")
    assert [len(each["backups"]) for each in dev.rows("backup", "ls")] == [2], "keep-last=2"
    assert "stop it first" in dev.refused("backup", "restore", "--force", "app")
    dev.covey("service", "stop", "app")
    assert "--force replaces it" in dev.refused("backup", "restore", "app")
    dev.covey("volume", "rm", "--force", "--node", "w1", "--node", "w2", "saved")
    dev.until_none(
        "directories", lambda: [e for e in dev.call(lambda c: c.list_volume_locations("saved")) if e.reported]
    )
    dev.covey("service", "start", "app")
    empty = dev.covey("backup", "run", "app").partition(":")[0]
    assert empty != name
    asked = dev.refused("backup", "restore", "--force", "app")
    assert name in asked
    assert empty in asked
    dev.covey("service", "stop", "app")
    dev.covey("backup", "restore", "--force", good)
    dev.covey("service", "start", "app")
    assert (files(dev, dev.running("app")[0].node) / "rows").read_text() == "good"
    assert dev.covey("backup", "run", "app").startswith(f"{empty}:"), "the volume has kept its id"
    assert "stop it first" in dev.refused("backup", "restore", "--force", "app"), (
        "and its series is meant now"
    )
    dev.covey("backup", "rm", name)
    (name,) = [each["name"] for each in dev.rows("backup", "ls")]
    assert name == empty

    (tmp_path / "new").write_text("another-long-password\n")
    (tmp_path / "wrong").write_text(f"RESTIC_REPOSITORY={root}\nRESTIC_PASSWORD=another-long-password\n")
    assert "covey backup password" in dev.refused("secret", "update", "backups", str(tmp_path / "wrong"))
    dev.covey("backup", "password", str(tmp_path / "new"))
    assert plain_restic(root / name, "snapshots").returncode != 0
    assert (
        b"good"
        in plain_restic(
            root / name, "dump", "--tag=whole", "latest", "volume/rows", password="another-long-password"
        ).stdout
    )
    dev.covey("backup", "run", "app")
    logs = "".join(dev.paths.log(node).read_text() for node in dev.config.nodes)
    assert [each for each in (PASSWORD, "another-long-password") if each in logs] == []


@pytest.mark.campaign
def test_what_is_no_dump_is_no_backup_and_the_secret_is_guarded(dev: DevCluster, root: Path) -> None:
    assert "nothing to save" in dev.refused("service", "create", "--name", "a", "--backup", RARELY, dev.tools)
    assert "no node may get" in dev.refused(
        "service", "create", "--name", "a", "--secret", "backups", dev.tools
    )
    dev.create("app", *MOUNT, *ON_W1, "--backup", RARELY, "--backup-command", "echo rows", dev.tools)
    tasks, good = dev.running("app"), dev.covey("backup", "run", "app").strip()
    assert "configures the backup destination" in dev.refused("secret", "rm", "backups")
    assert "in use by app" in dev.refused("backup", "destination", "--rm")
    for command, said in (
        ("true", "printed nothing"),
        ("echo half; echo broken >&2; exit 3", "exited with code 3"),
        ("nothing-like-it", "nothing-like-it"),
    ):
        dev.covey("service", "update", "--detach", "--backup-command", command, "app")
        assert said in dev.refused("backup", "run", "app")
    slow = ("--backup", f"{RARELY} time-limit=3s", "--backup-command", "echo half; sleep 600")
    dev.covey("service", "update", "--detach", *slow, "app")
    assert "time limit of 3s" in dev.refused("backup", "run", "app")
    dev.until("the end of the command", lambda: "sleep 600" not in dev.covey("top", "app"))
    (listed,) = dev.rows("backup", "ls")
    assert [f"{listed['name']}:{each['id']}" for each in listed["backups"]] == [good]
    assert dev.running("app") == tasks

    assert "--command" in dev.refused("backup", "restore", "app")
    dev.covey("service", "stop", "app")
    (files(dev, "w1") / "old").touch()
    assert "accepts no connections now" in dev.refused(
        "backup", "restore", "--force", "app", "--command", "false"
    )
    assert "accepts no connections and is not backed up" in dev.refused("backup", "run", "app")
    dev.covey("service", "stop", "app")
    dev.covey("backup", "restore", "--force", "app", "--command", "cat > /data/loaded")
    assert {each.name: each.read_text() for each in files(dev, "w1").iterdir()} == {"loaded": "rows\n"}
    dev.until_ready("app")


@pytest.mark.campaign
def test_a_backup_gives_way_and_survives_a_file_that_shrinks(
    dev: DevCluster, root: Path, tmp_path: Path
) -> None:
    dev.create("app", *MOUNT, *ON_W1, "--backup", RARELY, dev.tools)
    name, large = dev.covey("backup", "run", "app").partition(":")[0], files(dev, "w1") / "large"

    def disturbed(by: Callable[[], object]) -> str:
        """Act while restic stands still in a backup, and return the error."""
        large.write_bytes(os.urandom(64 << 20))
        attempt = series(dev)[0].attempts + 1
        dev.covey("backup", "run", "--detach", "app")
        with restic_frozen(dev, "w1"):
            by()
        return dev.until("its end", lambda: [each for each in series(dev) if each.finished == attempt])[
            0
        ].error

    assert "another command needs volume" in disturbed(
        lambda: dev.covey("volume", "backup", "saved", "-o", str(tmp_path / "tar"))
    )
    assert [len(each["backups"]) for each in dev.rows("backup", "ls")] == [1]
    assert disturbed(lambda: os.truncate(large, 1)) == "", "restic saves as much as it could read"
    assert [len(each["backups"]) for each in dev.rows("backup", "ls")] == [2]
    dev.covey("backup", "cp", "app", "/data/large", str(tmp_path))
    assert (tmp_path / "large").read_bytes()[:1] == large.read_bytes()
    assert dev.covey("backup", "run", "app").startswith(f"{name}:")


@pytest.mark.campaign
def test_a_restore_does_not_say_that_a_service_runs_on_a_dead_node(dev: DevCluster, root: Path) -> None:
    dev.create("app", *MOUNT, *ON_W1, "--backup", RARELY, dev.tools)
    (files(dev, "w1") / "rows").write_text("good")
    dev.covey("backup", "run", "app")
    assert "stop it first" in dev.refused("backup", "restore", "app")
    nodes.power_loss(dev.paths, "w1")
    assert "stop it first" not in dev.refused("backup", "restore", "app")
