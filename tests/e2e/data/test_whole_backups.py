"""No backup holds a torn database, with no option but the destination, and no kill leaves a task frozen."""

import os
import re
import signal
import sqlite3
import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import datetime
from itertools import count, pairwise
from pathlib import Path

import pytest

from covey.client.backups import BackupClient
from devcluster import members
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.managers import several_managers
from tests.support.data.backups import PASSWORD, saving_restic
from tests.support.data.paired_writes import PAIRED, push_paired
from tests.support.waiting import TIMEOUT_S

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800), pytest.mark.usefixtures("quick_commands")]
BACKUPS = int(os.environ.get("COVEY_WHOLE_BACKUPS", "10"))
# With a foreign file in its directory, a server's dump is incomplete.
CASES = [*PAIRED, "postgres+file", "mariadb+file"]
_numbers = count(1)


def name_destination(dev: DevCluster, folder: Path) -> None:
    (folder / "secret").write_text(f"RESTIC_REPOSITORY={folder}/root\nRESTIC_PASSWORD={PASSWORD}\n")
    dev.covey("secret", "create", "backups", str(folder / "secret"))
    dev.covey("backup", "destination", "backups")


@pytest.fixture(scope="module")
def cluster(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[DevCluster]:
    """A cluster with a destination, whose tasks run on w1. The parameter is the file system of their volumes."""
    on_btrfs = getattr(request, "param", "") == "btrfs"
    with several_managers("whole", managers=1, workers=1, btrfs=("3g",) if on_btrfs else ()) as made:
        made.until_agents_answer()
        made.covey("node", "update", "--availability", "pause", "m1")
        name_destination(made, tmp_path_factory.mktemp("backups"))
        yield made


@pytest.fixture
def own(cluster: DevCluster) -> Iterator[DevCluster]:
    yield cluster
    cluster.sweep()


class Shop:
    """The service `name`, which writes, and `check`, into which its backups are restored. Volumes have the same names."""

    def __init__(self, dev: DevCluster, name: str) -> None:
        self.dev, self.app, image = dev, PAIRED[name], push_paired(dev, name)
        number = next(_numbers)
        self.name, self.check = f"shop{number}", f"check{number}"
        for service, more in ((self.name, "--env=WRITES=1"), (self.check, "--backup=none")):
            dev.create(service, f"--mount=source={service},target={self.app.data}", more, image)
        (self.task,) = dev.running(self.name)
        self.volumes = dev.paths.state(self.task.node) / "volumes"
        self.until_it_writes()

    def acks(self) -> list[float]:
        """Return the time of each transaction."""
        log = (self.dev.paths.state(self.task.node) / "containers" / self.task.id / "log").read_text()
        return [datetime.fromisoformat(each).timestamp() for each in re.findall(r"(\S+) stdout F ack\n", log)]

    def until_it_writes(self) -> None:
        before = len(self.acks())
        self.dev.until("more transactions", lambda: len(self.acks()) > before + 5)

    def back_up_and_check(self) -> str:
        """Return the names of the backups that were restored."""
        promised = len(self.acks())
        made = self.dev.covey("backup", "run", self.name, timeout_s=300).strip()
        restored = self.dev.covey("backup", "restore", made, "--into", self.check, "--force", timeout_s=600)
        counts = self.dev.until(
            "an answer", lambda: self.dev.covey("exec", self.check, "sh", "-c", self.app.counts)
        )
        orders, payments = map(int, counts.split())
        assert orders == payments >= promised
        return restored

    def freezes(self) -> list[float]:
        log = self.dev.paths.log(self.task.node).read_text()
        return [
            float(each) for each in re.findall(rf"froze the tasks of volume {self.name} for ([\d.]+) s", log)
        ]

    def freezer(self) -> Callable[[], bool]:
        """Return a function that tells whether the task is frozen."""
        found = Path("/sys/fs/cgroup").glob(f"**/{self.task.id}/*freeze*")
        files = [each for each in found if each.name in ("freezer.state", "cgroup.freeze")]
        assert files
        return lambda: any(each.read_text().strip() in ("FROZEN", "1") for each in files)


@pytest.mark.campaign
@pytest.mark.parametrize("case", CASES)
@pytest.mark.parametrize("cluster", ["ext4", "btrfs"], indirect=True)
def test_every_restore_of_a_database_under_transactions_is_consistent(own: DevCluster, case: str) -> None:
    name, _, foreign = case.partition("+")
    shop, is_dumped = Shop(own, name), case in ("postgres", "mariadb")
    if foreign:
        (shop.volumes / shop.name / "data/server-key.pem").write_text("key")
    if name in ("postgres", "mariadb"):
        own.until("its dump", lambda: f"{shop.name}.1.dump." in own.covey("backup", "ls"))
    first = len(shop.acks())
    for _ in range(BACKUPS):
        assert shop.back_up_and_check().startswith(f"{shop.name}.1.{'dump' if is_dumped else shop.name}.")
        assert not foreign or (shop.volumes / shop.check / "data/server-key.pem").read_text() == "key"
    assert len(shop.freezes()) == (0 if is_dumped else BACKUPS)
    assert (own.running(shop.name), list(shop.volumes.glob(".new-*"))) == ([shop.task], [])
    assert not re.search(r"backup-(incomplete|overdue)", own.covey("cluster", "status", "--format", "json"))
    gap = max(later - earlier for earlier, later in pairwise(shop.acks()[first:]))
    print(
        f"\n{case}: longest freeze {max(shop.freezes(), default=0):.3f} s, longest gap between commits {gap:.3f} s"
    )


@pytest.mark.campaign
def test_no_task_stays_frozen_if_the_agent_or_the_leader_is_killed(own: DevCluster) -> None:
    shop = Shop(own, "sqlite-wal")
    fill = "CREATE TABLE large AS SELECT randomblob(1000000) FROM generate_series(1, 200)"
    own.covey(
        "exec",
        shop.name,
        "sh",
        "-c",
        f"/usr/bin/setpriv --reuid 999 sqlite3 -cmd '.timeout 60000' app.db '{fill}'",
    )
    # A checkpoint changes the large file, so that the freeze is long enough to be seen.
    own.covey("exec", "--detach", shop.name, "sh", "-c", "while usleep 20000; do touch app.db; done")
    is_frozen = shop.freezer()
    phases: dict[str, Callable[[], object]] = {
        "the copy": lambda: any(shop.volumes.glob(".new-*/data/app.db")),
        "the freeze": is_frozen,
        "the upload": lambda: saving_restic(own, "w1"),
    }
    for node, process in (("w1", "agent"), ("m1", "manager")):
        for phase, has_begun in phases.items():
            (agent,) = members.processes_of_module(own.paths, "w1", "agent")
            own.covey("backup", "run", "--detach", shop.name)
            deadline = time.monotonic() + TIMEOUT_S
            while not has_begun():  # `until` pauses for longer than a freeze lasts
                assert time.monotonic() < deadline, f"{phase} has not begun"
            os.kill(agent, signal.SIGSTOP)  # so the phase lasts until the kill
            assert is_frozen() or phase != "the freeze"
            own.kill(node, process)
            own.kill("w1", "agent", signal.SIGCONT)
            shop.until_it_writes()
            own.until_agents_answer()
            own.until_none("attempts", lambda: _unfinished(own))
            own.until_none("copies", lambda: list(shop.volumes.glob(".new-*")))
            assert not is_frozen()
    shop.back_up_and_check()
    assert own.running(shop.name) == [shop.task]


def _unfinished(dev: DevCluster) -> list[str]:
    series = dev.call(lambda client: BackupClient(client.channel).series())
    return [each.id for each in series if each.ends_by_ns or each.wanted > each.finished]


def test_an_sqlite_file_is_saved_as_of_one_moment(own: DevCluster) -> None:
    shop = Shop(own, "sqlite")
    shop.back_up_and_check()
    assert len(shop.freezes()) == 1


@pytest.mark.campaign
def test_a_copy_of_an_sqlite_file_has_its_log_and_replaces_no_database(
    own: DevCluster, tmp_path: Path
) -> None:
    shop = Shop(own, "sqlite-wal")
    promised, file = len(shop.acks()), f"{shop.app.data}/app.db"
    own.create("worker", f"--mount=source={shop.name},target=/shared", own.tools)
    own.covey("backup", "run", "worker", timeout_s=300)
    own.covey("backup", "cp", "worker", "/shared/app.db", str(tmp_path / "copy.db"))
    own.covey("volume", "backup", shop.name, "-o", str(tmp_path / "data.tar"))
    subprocess.run(["tar", "-xf", "data.tar"], cwd=tmp_path, check=True)
    for name in ("copy.db", "app.db"):
        with closing(sqlite3.connect(tmp_path / name)) as copy:
            counts = [copy.execute(f"SELECT count(*) FROM {e}").fetchone()[0] for e in ("orders", "payments")]
        assert counts[0] == counts[1] >= promised
    for path, target in ((file, shop.app.data), (shop.app.data, "/")):
        assert "app.db exists" in own.refused(
            "backup", "cp", "--force", shop.name, path, f"{shop.name}:{target}"
        )
    shop.until_it_writes()


@pytest.mark.campaign
def test_after_a_fallback_to_files_staging_and_a_copy_still_get_the_dump(own: DevCluster) -> None:
    shop = Shop(own, "postgres")
    own.until("its dump", lambda: f"{shop.name}.1.dump." in own.covey("backup", "ls"))
    own.covey(
        "exec", shop.name, "psql", "-h127.0.0.1", "-Upostgres", "-c", "ALTER SYSTEM SET work_mem = '8MB'"
    )
    assert own.covey("backup", "run", shop.name, timeout_s=300).startswith(f"{shop.name}.1.{shop.name}.")
    assert "CREATE TABLE public.orders" in own.covey("backup", "cp", shop.name, "dump", "-")
    restored = own.covey("backup", "restore", shop.name, "--into", shop.check, "--force", timeout_s=600)
    assert restored.startswith(f"{shop.name}.1.dump.")
    assert (
        own.covey("exec", shop.check, "psql", "-h127.0.0.1", "-Upostgres", "-Atc", "SHOW work_mem") == "4MB\n"
    )
    mounts = ("--mount=source=rows,target=/db", "--mount=source=files,target=/files")
    refusal = own.refused("service", "create", "--name=two", *mounts, "--backup-command=cat /db/x", own.tools)
    assert "add dump-covers=PATH" in refusal


@pytest.mark.campaign
def test_the_target_of_a_restore_is_started_again_after_the_loss_of_the_leader(own: DevCluster) -> None:
    def is_stopped() -> bool:
        return own.call(lambda client: client.get_service(shop.check)).service.stopped

    shop = Shop(own, "sqlite")
    own.covey("backup", "run", shop.name, timeout_s=300)
    with ThreadPoolExecutor(1) as pool:
        restore = pool.submit(own.refused, "backup", "restore", shop.name, "--into", shop.check, "--force")
        own.until("its stop", is_stopped)
        own.kill("m1", "manager")
        restore.result()
    own.until_agents_answer()
    own.until("its start", lambda: not is_stopped())
    shop.back_up_and_check()
