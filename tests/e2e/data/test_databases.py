"""PostgreSQL, MariaDB, Redis and SQLite come back from `--backup-database` when their node is lost.

The programs are this machine's, in images that imitate the official ones.
"""

import os
import shutil
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from devcluster import cluster, nodes
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.managers import several_managers
from tests.support.commands import warm_covey
from tests.support.data import database_image
from tests.support.data.backups import PASSWORD
from tests.support.data.database_services import rows, shell, until_healthy
from tests.support.data.sample_databases import SAMPLES

pytestmark = [
    pytest.mark.root,
    pytest.mark.campaign,
    pytest.mark.timeout(1800),
    pytest.mark.usefixtures("quick_commands"),
]
FILES = {
    "postgres": "/uploads/photo",
    "sqlite": "/data/settings",
    "redis": "/data/users.acl",
}  # which no dump has


@pytest.fixture
def dev(tmp_path: Path) -> Iterator[DevCluster]:
    with several_managers("dumps", managers=1, workers=1) as made:
        made.until_agents_answer()
        (tmp_path / "secret").write_text(f"RESTIC_REPOSITORY={tmp_path}/root\nRESTIC_PASSWORD={PASSWORD}\n")
        made.decline_default_backups()
        made.covey("secret", "create", "backups", str(tmp_path / "secret"))
        made.covey("backup", "destination", "backups")
        yield made


def create(dev: DevCluster, name: str, *more: str) -> None:
    sample = SAMPLES[name]
    image = database_image.push(dev.paths, f"test/{name}", sample.image())
    options = [f"--env={key}={value}" for key, value in {**sample.env, "FIRST_START_S": "1"}.items()]
    if name == "postgres":
        options += ["--mount", "source=uploads,target=/uploads"]
    if name != "mariadb":  # its load must find out by itself when the first start is over
        options += ["--health-cmd", sample.health, "--health-interval", "1s", "--health-start-period", "5m"]
    dev.create(
        *(name, *options, *more, "--mount", f"source={name},target={sample.data}"),
        *("--backup", "@yearly keep-last=9", "--backup-database", sample.setting, image, *sample.args),
    )


def ticks(dev: DevCluster, name: str) -> list[int]:
    """How many the writer has committed, and the highest; nothing before the first."""
    found = [int(each) for each in shell(dev, name, SAMPLES[name].asking(SAMPLES[name].ticks)).split()]
    return found if found[0] else []


def test_every_row_and_the_files_beside_them_come_back_without_a_command(dev: DevCluster) -> None:
    dev.covey("node", "update", "--availability", "pause", "m1")
    saved, committed = dict[str, str](), dict[str, int]()
    for name, sample in SAMPLES.items():
        create(dev, name)
        until_healthy(dev, name)
        shell(dev, name, sample.asking(sample.fill))
        if name in FILES:
            shell(dev, name, f"echo of {name} >{FILES[name]}")
        saved[name] = rows(dev, name)
        dev.covey("exec", "--detach", name, "sh", "-c", sample.writer)
        committed[name] = dev.until("the first ticks", partial(ticks, dev, name))[0]
        dev.covey("backup", "run", name, timeout_s=300)
        assert ticks(dev, name)[0] > committed[name], "the writer has gone on"
    dev.covey("node", "update", "--availability", "active", "m1")

    nodes.power_loss(dev.paths, "w1")
    shutil.rmtree(dev.paths.state("w1") / "volumes")
    dev.until(
        "all to wait for their data",
        lambda: all("is on node w1" in dev.covey("service", "ps", name, "--no-trunc") for name in SAMPLES),
        120,
    )
    for name in SAMPLES:
        dev.covey("backup", "restore", name, timeout_s=600)

    dev.covey("node", "rm", "--force", "w1")
    for name in SAMPLES:
        until_healthy(dev, name)
        assert rows(dev, name) == saved[name]
        dev.covey("service", "stop", name, timeout_s=120)
        dev.covey("service", "start", name, timeout_s=180)
        until_healthy(dev, name)
        assert rows(dev, name) == saved[name]
        count, highest = ticks(dev, name)
        assert count == highest >= committed[name], "the ticks are those of one moment of the backup"
        if name in FILES:
            assert shell(dev, name, f"cat {FILES[name]}").strip() == f"of {name}"
        dev.covey("backup", "run", name, timeout_s=300)


@pytest.mark.parametrize("name", SAMPLES)
def test_dumps_and_restores_work_in_a_user_namespace(dev: DevCluster, name: str) -> None:
    sample = SAMPLES[name]
    create(dev, name, "--userns=private")
    until_healthy(dev, name)
    shell(dev, name, sample.asking(sample.fill))
    saved = rows(dev, name)
    dev.covey("backup", "run", name, timeout_s=300)
    shell(dev, name, sample.asking(sample.tick.replace("&", "1")))
    assert ticks(dev, name)
    dev.covey("service", "stop", name, timeout_s=120)
    dev.covey("backup", "restore", "--force", name, timeout_s=600)
    dev.covey("service", "start", name, timeout_s=180)
    until_healthy(dev, name)
    assert (rows(dev, name), ticks(dev, name)) == (saved, [])


def test_a_database_that_started_empty_in_an_anonymous_volume_pushes_out_no_dump(dev: DevCluster) -> None:
    def run(*arguments: str) -> tuple[str, str]:
        done = warm_covey.run(arguments, os.environ | cluster.exports(dev.paths, "m1"), 300)
        assert done.returncode == 0, done.stderr
        return done.stdout.strip(), done.stderr

    name, sample = "postgres", SAMPLES["postgres"]
    options = [f"--env={key}={value}" for key, value in sample.env.items()]
    options += ["--mount", "source=above,target=/var/lib/postgresql", "--backup", "@yearly keep-last=1"]
    dev.create(
        name, *options, "--backup-database", name, database_image.push(dev.paths, "test/pg", sample.image())
    )
    good, said = run("backup", "run", name)
    assert f"{sample.data} is not in a named volume" in said
    assert "has warnings" in dev.covey("cluster", "status")
    dev.covey("service", "update", "--force", name, timeout_s=300)
    first, last = (run("backup", "run", name)[0] for _ in range(2))
    listed, said = run("backup", "ls", name)
    assert [each in listed for each in (good, first, last)] == [True, False, True]
    assert "is not in a named volume" in said
    assert "deleting 1 backup from the destination; this cannot be undone" in run("backup", "rm", last)[1]

    run("run", "-d", "--name=one", dev.tools)
    assert "run it as a service" in dev.refused("backup", "run", "one")
