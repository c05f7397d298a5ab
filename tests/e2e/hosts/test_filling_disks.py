"""A disk that fills is announced in time, with commands that free space."""

import os
import re
import shutil
import subprocess
import time
from pathlib import Path

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.managers import several_managers
from tests.support.commands import warm_covey
from tests.support.faults.small_disk import fill, mounted, small_disk
from tests.support.images.loaded_images import listed, load, prune_untagged
from tests.support.monitoring.inbox import notified
from tests.support.waiting import TIMEOUT_S

pytestmark = [pytest.mark.root, pytest.mark.usefixtures("quick_commands")]

MB, HOLD_S = 1_000_000, 18


def problem(dev: DevCluster) -> str:
    (status,) = dev.rows("cluster", "status")
    found = (each for each in status["problems"] if each["key"].startswith("disk-full:"))
    return "".join(f"{each['title']}: {each['cause']}; {each['remedy']}" for each in found)


def fill_to(file: Path, percent: float) -> None:
    """Grow or shrink a file until its small disk is so full."""
    disk = shutil.disk_usage(file.parent)
    assert disk.total < 1 << 29, f"{file} is on a disk of the machine"
    with file.open("ab") as opened:
        size = opened.tell() + int((disk.used + disk.free) * percent / 100) - disk.used
        os.posix_fallocate(opened.fileno(), 0, size)
        opened.truncate(size)


def said(dev: DevCluster, *words: str) -> "subprocess.CompletedProcess[str]":
    done = warm_covey.run(words, os.environ | {"COVEY_HOST": f"unix://{dev.paths.socket('m1')}"}, TIMEOUT_S)
    assert done.returncode == 0, done.stderr
    return done


def test_a_disk_at_90_percent_is_a_problem_that_names_its_largest_volume(dev: DevCluster) -> None:
    with mounted(dev.paths.state("w2") / "volumes", "64m") as volumes:
        dev.covey("volume", "create", "--node", "w2", "uploads")
        fill_to(volumes / "uploads/data/much", 92)
        dev.until("the problem", lambda: "Largest: unused volume uploads 6" in problem(dev))
        assert problem(dev).startswith("Node w2: disk-nearly-full: ")
        assert "`covey" not in problem(dev)
        dev.covey("volume", "rm", "--force", "uploads")
        dev.until("the advice for the trash", lambda: "`covey trash rm " in problem(dev))
        dev.covey("trash", "rm", "--all", "--force")
        dev.until_none("the problem", lambda: problem(dev))


def test_a_prune_keeps_named_images_and_prints_the_command_that_removes_them(dev: DevCluster) -> None:
    before = sum(int(row["images"]) for row in dev.rows("system", "df"))
    digests = {load(dev, f"shop:c{number}", f"c{number}") for number in (1, 2)}
    assert sum(int(row["images"]) for row in dev.rows("system", "df")) >= before + 4, "two nodes store each"
    note = said(dev, "system", "prune", "-af").stderr
    assert "keeps 2 images that no service uses" in note
    assert note == said(dev, "system", "df").stderr
    assert digests <= listed(dev).keys()
    dev.covey(*note.splitlines()[-1].split()[1:])
    assert said(dev, "system", "df").stderr == ""
    prune_untagged(dev)


@pytest.mark.campaign
@pytest.mark.timeout(1200)
def test_a_disk_that_fills_makes_three_messages_and_each_advised_command_frees_space(tmp_path: Path) -> None:
    """A warning, "now critical" and "resolved". Each level is held for longer than the delay of notifications."""
    with (
        several_managers("fills", managers=1, workers=1) as dev,
        small_disk(dev, "w1", "400m", "ext4") as state,
        notified(dev, tmp_path) as inbox,
    ):
        here = "--constraint=node.hostname==w1"
        dev.create("db", here, "--mount", "source=rows,target=/data", dev.tools, "idle")
        dev.covey(
            "run",
            "--rm",
            here,
            "--mount",
            "source=old,target=/data",
            dev.tools,
            "sh",
            "-c",
            "head -c 6000000 /dev/zero >/data/f",
        )
        dev.until("its removal", lambda: dev.covey("volume", "rm", "--force", "old"))
        load(dev, "shop:c1", "c1", 6 * MB)
        dev.covey("run", "--rm", here, "shop:c1", "true")
        file = state / "volumes/rows/data/much"

        def hold(percent: float) -> None:
            fill_to(file, percent)
            time.sleep(HOLD_S)  # no state shows that a message has not been sent
            print(
                f"at {percent} %: {len(inbox.titles('POST'))} messages; {problem(dev)[:26] or 'no problem'}"
            )

        hold(88)
        assert (problem(dev), inbox.titles("POST")) == ("", [])
        for percent in (91, 88, 91, 86.5, 92):
            hold(percent)
            assert "disk-nearly-full" in problem(dev)
        assert inbox.titles("POST") == ["Node w1: disk-nearly-full"]
        print(message := inbox.got("POST")[0]["message"])
        assert "Largest: volume rows" in message
        commands = re.findall("`covey (.*?)`", problem(dev))
        assert [each.split()[:2] for each in sorted(commands)] == [
            ["image", "prune"],
            ["image", "rm"],
            ["trash", "rm"],
        ]
        for command in reversed(commands):
            if command.startswith("image rm"):  # the last one, which must not end the problem
                fill_to(file, 92)
            free = shutil.disk_usage(state).free
            dev.covey(*command.split(), *(["-f"] if "prune" in command else []))
            dev.until("free space", lambda free=free: shutil.disk_usage(state).free > free + 2 * MB, 400)
            print(f"covey {command}: freed {(shutil.disk_usage(state).free - free) / MB:.1f} MB")
            dev.until("its end as advice", lambda command=command: command not in problem(dev), 120)
        assert "`covey" not in problem(dev)
        fill(file.parent)
        dev.until("the second message", lambda: inbox.titles("POST")[1:])
        print(inbox.got("POST")[1]["message"])
        hold(95)
        hold(80)
        dev.until("the third message", lambda: inbox.titles("POST")[2:])
        print(inbox.titles("POST"))
        assert inbox.titles("POST")[1:] == [
            "Now critical: Node w1: disk-full",
            "Resolved: Node w1: disk-full",
        ]
