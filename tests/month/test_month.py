"""A month of a small team on hosts with systemd: the last release, an upgrade, and ordinary events in a random order.

This installs the last release on three hosts with Btrfs and no safety option, and deploys the samples of the shop, the
blog and etcd. Backups go to a fourth host by SFTP. It upgrades the cluster to your checkout, which a host builds, takes
the changelog's steps, and turns encryption on. It gives the shop standbys, and has Covey keep the address records by
which the clients find the hosts. Then it plays the events of `tests/month/events.py` for 45 minutes, such as releases,
patches and lost hosts. Clients write to all three applications during the upgrade and each event.

After each event, every host must serve all applications, with no repair but what Covey advises. Every acknowledged row
and upload must be there, unless it is newer than the backup or snapshot that Covey named. Requests may fail only if the
event names their application as interrupted, or while etcd's leader hands over. A lost host may stall new connections
for two minutes. Do not change the checkout during a run.

Run nothing beside it: an agent that takes over 15 seconds to restart counts as down, and the upgrade then loses
requests. `COVEY_MONTH_MINUTES=0` plays each event once, and `COVEY_MONTH_EVENTS=rollback,restore` only those.
"""

import os
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import yaml

from covey.version import VERSION
from tests.month.events import EVENTS
from tests.month.host_cluster import HostCluster
from tests.month.records import kept_records
from tests.month.team import Team
from tests.support.hosts.readme_cluster import readme_cluster
from tests.support.hosts.systemd_hosts import Hosts, build_package
from tests.support.hosts.workstation import package_servers, use_index
from tests.support.releases.released import LATEST, ROOT, Release
from tests.support.runs.campaign import SEED

EVENTS_S = 60 * float(os.environ.get("COVEY_MONTH_MINUTES", "45"))
NAMED = os.environ.get("COVEY_MONTH_EVENTS", "")
PLAYED = [{each.__name__: each for each in EVENTS}[name] for name in NAMED.split(",")] if NAMED else EVENTS
NEW_KEYS: tuple[str, ...] = ()  # the keys of stack files that were added since the last release
BTRFS = "4G"
pytestmark = [pytest.mark.root, pytest.mark.timeout(EVENTS_S + 12_000)]


def test_a_month(hosts: Hosts, tmp_path: Path) -> None:
    release = Release(tmp_path / "release")
    lend_command(release)
    use_index(*hosts.up(1, 2, 3, btrfs=BTRFS))
    with readme_cluster(hosts, build_package(LATEST), release.folder), package_servers(hosts):
        team = Team(HostCluster(hosts, release.folder, BTRFS), tmp_path, SEED)
        open_on_the_last_release(team)
        upgrade(team)
        with kept_records(hosts) as records:
            team.cluster.records = records
            protect(team)
            play_events(team)
            print(f"connections that a lost host stalled: {records.stalled}")
        team.cluster.until(
            "a clean audit", lambda: "No problems on 3" in team.cluster.covey("system", "audit")
        )


def lend_command(release: Release) -> None:
    """The installed `covey` starts the package `cli`, which was `covey.cli` in 0.8.0."""
    (package := release.folder / "cli").mkdir()
    (package / "__init__.py").touch()
    (package / "__main__.py").write_text("from covey.cli.__main__ import main\n")


@contextmanager
def for_the_last_release(file: Path) -> Iterator[None]:
    """Leave the new keys out of a stack file."""
    stack = yaml.safe_load(text := file.read_text())
    for service in stack["services"].values():
        for key in NEW_KEYS:
            service.pop(key, None)
    file.write_text(yaml.safe_dump(stack))
    yield
    file.write_text(text)


def open_on_the_last_release(team: Team) -> None:
    with (
        for_the_last_release(team.shop.folder / "stack.yml"),
        for_the_last_release(team.blog.folder / "compose.yaml"),
        for_the_last_release(team.etcd.folder / "stack.yml"),
    ):
        team.open()
    for service in team.saved:
        team.covey("backup", "run", service)


def upgrade(team: Team) -> None:
    """No request fails, and no task restarts. Only with the kernel's WireGuard does the upgrade itself encrypt."""
    cluster = team.cluster
    tasks, cluster.code = cluster.running_tasks(), ROOT
    with team.visitors():
        said = team.covey("cluster", "upgrade", *(f"root@{each.address}" for each in cluster.nodes))
        team.covey("cluster", "update", "--volume-backup", "default")
    if "is encrypted now" not in said:
        with team.visitors():
            team.follow(said, "cluster update --encrypt-networks")
    assert "Encrypted networks: all" in cluster.covey("info")
    versions = cluster.covey("node", "ls", "--format={{.EngineVersion}}").split()
    assert versions == [VERSION] * 3
    assert cluster.running_tasks() == tasks


def protect(team: Team) -> None:
    """Deploy today's files. The shop's volumes get standbys; the blog has only its backups."""
    with team.visitors():
        team.deploy_all()
    team.standbys = {"shop_db": "shop_db", "shop_redis": "shop_redis", "shop_web": "shop_uploads"}
    for mount in ("db:/var/lib/postgresql/data", "redis:/data", "uploads:/srv/uploads"):
        team.shop.edit("stack.yml", f'["{mount}"]\n', f'["{mount}"]\n    x-standby: true\n')
    with team.visitors(team.shop):  # its tasks restart once
        team.covey("stack", "deploy", "-c", "stack.yml", "shop")
        team.cluster.until_sent(*team.standbys.values())


def play_events(team: Team) -> None:
    """Each round has every event once. The first round is completed, even if the time is up."""
    end_s, played, coming = time.monotonic() + EVENTS_S, Counter[str](), []
    while len(played) < len(PLAYED) or time.monotonic() < end_s:
        coming = coming or team.chance.sample(PLAYED, len(PLAYED))
        event = coming.pop()
        played[event.__name__] += 1
        print(f"\n=== {time.strftime('%X')} event {played.total()}: {event.__name__}", flush=True)
        event(team)
        team.cluster.until_published()
        team.status()
    print(f"\nevents: {dict(played)}\nrequests: {dict(team.requests)}")
