"""The shop, the blog and etcd under writes, while hosts are patched and lost. `-s` shows the commands and outages."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.month import host_events
from tests.month.host_cluster import HostCluster
from tests.month.team import Team
from tests.support.hosts.readme_cluster import readme_cluster
from tests.support.hosts.systemd_hosts import Hosts
from tests.support.repository import ROOT
from tests.support.runs.campaign import SEED

pytestmark = [pytest.mark.root, pytest.mark.timeout(3600)]


@pytest.fixture(scope="module")
def team(hosts: Hosts, package: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Team]:
    with readme_cluster(hosts, package):
        cluster = HostCluster(hosts, ROOT, package=["--package", str(package)])
        made = Team(cluster, tmp_path_factory.mktemp("team"), SEED)
        made.open()
        yield made


def test_the_leaders_host_is_lost_with_the_shops_database(team: Team) -> None:
    host = host_events.leader(team)
    if team.cluster.nodes_of("shop_db") != {host.name}:
        team.covey("volume", "move", "shop_db", "--to", host.name)
    host_events.lost_host(team, host)


def test_all_hosts_are_patched_although_the_command_is_killed(team: Team) -> None:
    host_events.patched_hosts(team)


def test_the_host_of_the_blogs_database_is_lost(team: Team) -> None:
    (name,) = team.cluster.nodes_of("blog_db")
    host_events.lost_host(team, team.cluster.named(name))
