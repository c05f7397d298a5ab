"""`covey node recover` brings back PostgreSQL and files, from a node that is down and from one that was removed."""

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from devcluster import cluster, nodes
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.managers import several_managers
from tests.support.commands import warm_covey
from tests.support.data import database_image
from tests.support.data.backups import PASSWORD
from tests.support.data.sample_databases import SAMPLES

pytestmark = [
    pytest.mark.root,
    pytest.mark.campaign,
    pytest.mark.timeout(1800),
    pytest.mark.usefixtures("quick_commands"),
]
POSTGRES = SAMPLES["postgres"]
BACKUP = ("--backup", "@yearly keep-last=9")


@pytest.fixture
def dev(tmp_path: Path) -> Iterator[DevCluster]:
    """A cluster whose worker has the services db and files, with data and backups."""
    with several_managers("recover", managers=1, workers=1) as made:
        made.until_agents_answer()
        (tmp_path / "secret").write_text(f"RESTIC_REPOSITORY={tmp_path}/root\nRESTIC_PASSWORD={PASSWORD}\n")
        made.decline_default_backups()
        made.covey("secret", "create", "backups", str(tmp_path / "secret"))
        made.covey("backup", "destination", "backups")
        made.covey("node", "update", "--availability", "pause", "m1")
        made.create("files", "--mount", "source=files,target=/data", *BACKUP, made.tools)
        made.create(
            "db",
            *(f"--env={key}={value}" for key, value in {**POSTGRES.env, "FIRST_START_S": "1"}.items()),
            *("--health-cmd", POSTGRES.health, "--health-interval", "1s", "--health-start-period", "5m"),
            *("--mount", f"source=db,target={POSTGRES.data}", *BACKUP, "--backup-database", "postgres"),
            *(database_image.push(made.paths, "test/postgres", POSTGRES.image()), *POSTGRES.args),
        )
        made.covey("node", "update", "--availability", "active", "m1")
        shell(made, "db", POSTGRES.asking(POSTGRES.fill))
        shell(made, "files", "echo saved > /data/photo")
        made.covey("backup", "run", "db", "files", timeout_s=300)
        yield made


def shell(dev: DevCluster, name: str, script: str) -> str:
    return dev.covey("exec", name, "sh", "-c", script).strip()


def rows(dev: DevCluster) -> str:
    return shell(dev, "db", POSTGRES.asking(POSTGRES.rows))


def run(dev: DevCluster, *arguments: str) -> tuple[int, str]:
    done = warm_covey.run(arguments, os.environ | cluster.exports(dev.paths, "m1"), 600)
    print(f"$ covey {' '.join(arguments)}\n{done.stdout}{done.stderr}")  # shown if the test fails
    return done.returncode, done.stdout + done.stderr


def lose_w1(dev: DevCluster) -> None:
    nodes.power_loss(dev.paths, "w1")
    dev.until("the advice", lambda: "covey node recover w1" in dev.covey("cluster", "status"), 120)


def until_on_m1(dev: DevCluster, *names: str) -> None:
    dev.until(
        "tasks on m1", lambda: all([e.node for e in dev.running(name)] == ["m1"] for name in names), 180
    )


def test_a_run_goes_on_after_a_failure_and_the_next_ones_do_the_rest(dev: DevCluster, tmp_path: Path) -> None:
    saved = rows(dev)
    lose_w1(dev)
    assert "db (backup from " in run(dev, "cluster", "status")[1]
    assert run(dev, "node", "recover", "--plan", "w1")[0] == 0
    assert not (dev.paths.state("m1") / "volumes/files").exists()

    (packs,) = (tmp_path / "root").glob("db.1.dump.*/data")
    packs.rename(tmp_path / "away")
    code, said = run(dev, "node", "recover", "w1")
    assert (code, "Error: db.1: " in said, "Only then remove the node" in said) == (1, True, True)
    until_on_m1(dev, "files")
    assert shell(dev, "files", "cat /data/photo; echo since > /data/photo") == "saved"
    (tmp_path / "away").rename(packs)

    command = [sys.executable, "-m", "cli", "node", "recover", "w1"]
    env = os.environ | cluster.exports(dev.paths, "m1")
    with subprocess.Popen(
        command, env=env, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True
    ) as killed:
        assert killed.stderr is not None
        has_reached_the_load = any("loading the dump" in line for line in killed.stderr)
        killed.kill()
    assert has_reached_the_load

    code, said = run(dev, "node", "recover", "w1")
    assert (code, "stop db, replace the files" in said, "Remove the node" in said) == (0, True, True)
    until_on_m1(dev, "db")
    assert (rows(dev), shell(dev, "files", "cat /data/photo")) == (saved, "since")
    assert "There is nothing to restore" in run(dev, "node", "recover", "w1")[1]
    assert "will start" not in run(dev, "node", "rm", "w1")[1]


def test_after_the_removal_of_the_node_data_written_since_is_replaced_only_if_asked(dev: DevCluster) -> None:
    saved = rows(dev)
    lose_w1(dev)
    code, said = run(dev, "node", "rm", "w1")
    assert (code, said.count("(covey node recover w1)")) == (1, 2)
    assert run(dev, "node", "rm", "--accept-risk", "w1")[0] == 0
    assert "w1 was removed" in run(dev, "node", "recover", "--plan", "w1")[1]
    for name in ("db", "files"):
        dev.covey("service", "start", "--empty", name)
    until_on_m1(dev, "db", "files")
    shell(dev, "files", "echo since > /data/new")
    dev.covey(
        "backup", "run", "files", timeout_s=300
    )  # the newest backup of the service is not the one to restore
    assert "covey node recover --replace db w1" in run(dev, "cluster", "status")[1]

    code, said = run(dev, "node", "recover", "w1")
    assert (code, "Restoring" in said, shell(dev, "files", "ls /data")) == (1, False, "new")
    assert run(dev, "node", "recover", "--replace", "db", "w1")[0] == 1
    assert (rows(dev), shell(dev, "files", "ls /data")) == (saved, "new")

    code, said = run(dev, "node", "recover", "--replace", "db", "--replace", "files", "w1")
    assert (code, "Restoring db" in said) == (0, False)
    until_on_m1(dev, "files")
    assert shell(dev, "files", "cat /data/*") == "saved"
    assert "without its data" not in run(dev, "cluster", "status")[1]
    assert "There is nothing to restore" in run(dev, "node", "recover", "w1")[1]
    dev.covey("service", "stop", "files")
    dev.covey("volume", "revert", "--node", "m1", "files")
    assert (dev.paths.state("m1") / "volumes/files/data/new").read_text() == "since\n"
