"""Real databases and uploads keep their rows through switches, whatever happens to the streams of their standbys.

After each switch, each passes its own integrity check. It has all acknowledged writes, or after a loss all from before
the time that the command has named.
"""

import errno
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from uuid import uuid4

import pytest

from agent.volumes.io.subvolumes import total_and_free
from covey.model.names import node_name
from devcluster import nodes, queries
from devcluster.fabric import Fabric
from devcluster.slow_links import SlowLink
from tests.support.clusters.btrfs_cluster import btrfs_cluster
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.data.standbys import until_sent
from tests.support.data.writing_apps import APPS, Ledger, create_app
from tests.support.faults.disk_images import place_for_disks, take_image
from tests.support.faults.links import slowed
from tests.support.faults.small_disk import run

pytestmark = [
    pytest.mark.root,
    pytest.mark.campaign,
    pytest.mark.timeout(2400),
    pytest.mark.usefixtures("quick_commands"),
]
MB = 1 << 20


class Pair:
    """All applications write on the node `source`, and have their standbys on `standby`."""

    def __init__(self, dev: DevCluster, source: str, standby: str) -> None:
        self.dev, self.source, self.standby = dev, source, standby
        self.ledgers = {name: Ledger(dev, name) for name in APPS}
        for name in APPS:
            create_app(dev, name, source, "--standby", "on")
        self.check("the start")
        until_sent(dev)

    def check(self, after: str) -> None:
        rows = {name: each.check(self.source) for name, each in self.ledgers.items()}
        print(f"{datetime.now(UTC):%T} on {self.source} after {after}: {rows}")

    def move(self) -> None:
        said = self.dev.covey("volume", "move", "--detach", *APPS, "--to", self.standby, timeout_s=600)
        assert said.count("that node keeps the standby") == len(APPS)
        self.source, self.standby = self.standby, self.source
        self.check("a move")

    def recover(self) -> dict[str, float]:
        """Switch from a source that is off or cut off, and bring it back. Returns the times that were named."""
        lost, dev = self.source, self.dev
        dev.until(
            "a plan",
            lambda: dev.covey("node", "recover", "--plan", lost, node="m1").count("gives up") == len(APPS),
        )
        said = dev.covey("node", "recover", lost, node="m1", timeout_s=600)
        found = re.findall(r"(\w+)\.1: gives up what was written after (.*) UTC", said)
        named = {name: datetime.fromisoformat(f"{moment}Z").timestamp() for name, moment in found}
        dev.power_on()
        dev.until_none("old copies", lambda: list(dev.paths.volumes(lost).glob("[!.]*")))
        for name, ledger in self.ledgers.items():
            ledger.give_up(lost, named[name])
        self.source, self.standby = self.standby, lost
        self.check("a loss")
        return named

    def lose(self) -> None:
        nodes.power_loss(self.dev.paths, self.source)
        self.recover()

    @contextmanager
    def in_mid_stream(self, volume: str) -> Iterator[None]:
        """Begin the block while the standby's node has received a part of a snapshot."""
        paths, name, size = self.dev.paths, f"ballast-{uuid4().hex}", 12 * MB
        data, received = (
            paths.volumes(self.source) / volume / "data",
            paths.volumes(self.standby) / ".standby",
        )
        until_sent(self.dev)
        with slowed(paths, [self.standby], SlowLink(rate_bit_s=20_000_000)):
            (data / name).write_bytes(os.urandom(size))
            self.dev.until(
                "a part of the stream",
                lambda: any(0 < each.stat().st_size < size for each in received.glob(f".new-*/data/{name}")),
            )
            yield

    @contextmanager
    def filled(self, node: str, free: int) -> Iterator[None]:
        """Leave so many bytes of a node's Btrfs free, and wait until no standby is updated any more."""
        disk = self.dev.paths.volumes(node)
        assert disk.is_mount()
        until_sent(self.dev)
        with (disk / ".much").open("wb") as much:
            try:
                while not free or total_and_free(disk)[1] > free:
                    os.posix_fallocate(much.fileno(), much.seek(0, os.SEEK_END), MB)
            except OSError as error:
                if free or error.errno != errno.ENOSPC:
                    raise
        self.dev.until(
            "all standbys to lack space",
            lambda: all("free some space" in e.fault for e in self.dev.call(lambda c: c.list_standbys())),
        )
        yield
        (disk / ".much").unlink()


@pytest.fixture
def two_hosts() -> Iterator[Pair]:
    with btrfs_cluster(managers=1, workers=1) as dev:
        yield Pair(dev, "w1", "m1")


@pytest.fixture
def three_managers() -> Iterator[Pair]:
    with btrfs_cluster(managers=3, workers=0, btrfs=("m2:2g", "m3:2g")) as dev:
        yield Pair(dev, "m2", "m3")


def test_twelve_switches_between_two_hosts(two_hosts: Pair) -> None:
    for _ in range(3):
        until_sent(two_hosts.dev)
        two_hosts.lose()
        for _ in range(3):
            two_hosts.move()


def test_kills_and_cuts_in_mid_stream(three_managers: Pair) -> None:
    pair, dev, paths = three_managers, three_managers.dev, three_managers.dev.paths
    with pair.in_mid_stream("postgres"):
        nodes.power_loss(paths, pair.source)
    pair.recover()
    with pair.in_mid_stream("mariadb"):
        dev.kill(pair.standby, "agent")
        nodes.power_loss(paths, pair.source)
    pair.recover()
    with pair.in_mid_stream("uploads"):
        Fabric(paths).cut(pair.source)  # its tasks go on writing
    pair.recover()
    with pair.in_mid_stream("sqlite"):
        dev.kill(queries.leader(paths), "manager")
    with pair.in_mid_stream("postgres"):
        dev.kill(pair.source, "agent")
    with pair.in_mid_stream("index"):
        Fabric(paths).cut(pair.standby)
    dev.until("the standby's node to be down", lambda: queries.ready(paths, "m1") == {"m1", pair.source})
    dev.power_on()
    pair.move()
    dev.until_none("unfinished snapshots", lambda: list(paths.volumes(pair.source).glob(".standby/.new-*")))


def test_full_disks_stop_the_streams_and_not_the_services(two_hosts: Pair) -> None:
    pair = two_hosts
    with pair.filled(pair.standby, 0):
        pair.check("the standby's disk was filled")
        nodes.power_loss(pair.dev.paths, pair.source)
    pair.recover()
    with pair.filled(pair.source, 100 * MB):
        snapshots = pair.dev.paths.volumes(pair.source) / ".standby"
        pair.dev.until_none("snapshots on the full disk", lambda: list(snapshots.glob("[!.]*")))
        pair.check("their disk was filled")
    until_sent(pair.dev)
    pair.move()
    with pair.filled(pair.source, 100 * MB):
        assert "stays in the trash" in pair.dev.covey(
            "volume", "move", *APPS, "--to", pair.standby, timeout_s=600
        )
        pair.source, pair.standby = pair.standby, pair.source
        pair.check("a move by copying")


def test_both_hosts_lose_their_power_in_mid_stream(two_hosts: Pair, tmp_path: Path) -> None:
    """The standby's node boots from an image of its disk, and has all that was reported before that was taken."""
    pair, dev, node = two_hosts, two_hosts.dev, two_hosts.standby
    link = dev.paths.volume_disk(node)

    def boot_from(disk: Path) -> None:
        link.unlink()
        link.symlink_to(disk)
        nodes.boot(dev.paths, node)

    with place_for_disks(tmp_path / "disks", "6G") as place:
        dev.power_off_with_disk(node)
        run("cp", "--sparse=always", link, place / "disk")
        boot_from(place / "disk")
        dev.power_on()
        with pair.in_mid_stream("postgres"):
            reported = {e.volume: e.equal_at_ns // 10**9 for e in dev.call(lambda c: c.list_standbys())}
            image = take_image(place / "disk", "image")
            nodes.power_loss(dev.paths, pair.source)
            dev.power_off_with_disk(node)
        boot_from(image)
        assert all(named_s >= reported[name] > 0 for name, named_s in pair.recover().items())
        pair.move()


def test_a_database_has_a_standby_again_after_a_drain_and_a_loss_and_survives_a_second_loss() -> None:
    with btrfs_cluster(managers=1, workers=3, btrfs=("w1:2g", "w2:2g", "w3:2g")) as dev:
        names = {each.id: node_name(each) for each in dev.call(lambda client: client.nodes())}
        ledger, source = Ledger(dev, "postgres"), "w1"
        create_app(dev, "postgres", source, "--standby", "on")
        ledger.check(source)
        drained = names[until_sent(dev)[0].node_id]
        dev.covey("node", "update", "--availability", "drain", "--move-volumes", drained, timeout_s=600)
        (standby,) = dev.call(lambda client: client.list_standbys())
        assert (names[standby.node_id] != drained, standby.equal_at_ns > 0) == (True, True)
        dev.until_none("the former standby", lambda: list(dev.paths.volumes(drained).glob(".standby/[!.]*")))
        dev.covey("node", "update", "--availability", "active", drained)
        for _ in range(2):
            target = names[until_sent(dev)[0].node_id]
            nodes.power_loss(dev.paths, source)
            dev.until("the advice", lambda to=target: f"(standby on {to})" in dev.covey("cluster", "status"))
            said = dev.covey("node", "recover", source, timeout_s=600)
            (moment,) = re.findall(r"gives up what was written after (.*) UTC", said)
            ledger.give_up(source, datetime.fromisoformat(f"{moment}Z").timestamp())
            print(f"on {target} after the loss of {source}: {ledger.check(target)} rows")
            source = target
