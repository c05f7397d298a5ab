"""The events that take all hosts, or take one away: patching, a loss for good, and a lost network."""

import json
import os
import re
import secrets
import time
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager

from tests.month.team import Team
from tests.support.commands.pages import BLOCK, ROOT
from tests.support.hosts.package_source import offer_update, version_of
from tests.support.hosts.systemd_hosts import Host
from tests.support.hosts.workstation import use_index

_BOOT_ID = "cat /proc/sys/kernel/random/boot_id"
_PACKAGE = "asks-for-reboot"
_VOLUMES = "/var/lib/covey/volumes"
_GUIDE = ROOT / "docs/how-to/recover.md"


def leader(team: Team) -> Host:
    managers = json.loads(team.cluster.covey("cluster", "status", "--format=json"))[0]["managers"]
    return team.cluster.named(next(each["hostname"] for each in managers if each["leader"]))


def patched_hosts(team: Team) -> None:
    """An update asks for reboots. The command is killed during the first, and run again. etcd keeps its quorum."""
    cluster = team.cluster
    for host in cluster.nodes:
        offer_update(host, _PACKAGE, "touch /run/reboot-required")
    before = {each: (each.run(_BOOT_ID), int(version_of(each, _PACKAGE))) for each in cluster.nodes}
    logins = [f"root@{each.address}" for each in cluster.nodes]
    plan = team.covey("cluster", "patch", "--plan", *logins)
    for each in ("shop_db", "blog_db"):
        assert (f"{each} would have no running task" in plan) == (each not in team.standbys)
    with team.visitors(team.shop, team.blog), cluster.through(*cluster.nodes):
        with _patch(team, logins) as rebooted:
            first = next(rebooted)
            first.until(f"{_BOOT_ID} | grep -v {before[first][0]}")
        with _patch(team, logins) as rebooted:
            assert sorted(each.name for each in rebooted) == sorted(e.name for e in cluster.others(first))
    for host, (boot_id, version) in before.items():
        assert host.run(_BOOT_ID) != boot_id
        assert int(version_of(host, _PACKAGE)) == version + 1
    assert set(cluster.covey("node", "ls", "--format={{.Availability}}").split()) == {"Active"}
    assert "reboot" not in cluster.covey("cluster", "status")


@contextmanager
def _patch(team: Team, logins: list[str]) -> Iterator[Iterator[Host]]:
    """Run the command, and yield each host that it reboots. Leaving early kills the command.

    Clients that use no records avoid that host.
    """
    cluster, command = team.cluster, ["-H", f"ssh://{logins[0]}", "cluster", "patch", *logins]

    def rebooted() -> Iterator[Host]:
        for name, _, step in (each.partition(": ") for each in lines):
            if step == "draining":
                cluster.entries = cluster.others(cluster.named(name))
            elif step == "rebooting":
                yield cluster.named(name)

    with cluster.follow(command, os.environ, cluster.hosts.folder) as lines:
        yield rebooted()


def lost_host(team: Team, host: Host | None = None, saved: Collection[str] = ()) -> None:
    """A host with a database is lost for good, and a new one is added. The `saved` services get no further backup."""
    cluster = team.cluster
    host = host or cluster.named(*cluster.nodes_of(team.chance.choice(("shop_db", "blog_db"))))

    def cut() -> None:
        cluster.hosts.save_logs()
        cluster.hosts.cut(host.number)

    with team.visitors(team.shop, team.blog, team.etcd):
        _replace(team, host, _to_do(_recover(team, host, cut, saved)))
    assert " Down " not in team.covey("node", "ls")


def two_lost_hosts(team: Team) -> None:
    """The host of the shop's database is lost, and then the one to which the database was switched."""
    for _ in range(2):
        lost_host(team, team.cluster.named(*team.cluster.nodes_of("shop_db")))


def renamed_and_lost(team: Team) -> None:
    """The blog's database is renamed, and loses its host before it has a backup under the new name."""
    with team.visitors():
        team.covey("backup", "run", "blog_db")
    _rename_in_blog(team, "db", "mariadb")
    lost_host(team, team.cluster.named(*team.cluster.nodes_of("blog_mariadb")), saved=["blog_mariadb"])
    _rename_in_blog(team, "mariadb", "db")


def _rename_in_blog(team: Team, old: str, new: str) -> None:
    blog = team.blog
    for place in ("\n  {}:\n    image", "WORDPRESS_DB_HOST: {}", "depends_on: {{{}:"):
        blog.edit("compose.yaml", place.format(old), place.format(new))
    team.saved[f"blog_{new}"] = team.saved.pop(f"blog_{old}")
    with team.visitors(blog):
        blog.covey("compose", "up", "-d", "--remove-orphans")


def cut_off_host(team: Team) -> None:
    """The host of the shop's database runs on without a network, and returns after the switch with unsent writes.

    It then confirms orders that only its old database has: those whose answers were under way at the cut, and those of
    clients that still have its address, until it hears of the switch.
    """
    cluster, mark = team.cluster, secrets.token_hex(4)
    host = cluster.named(*cluster.nodes_of("shop_db"))
    services, doubtful = team.saved_on(host), dict[str, list[str]]()
    with team.visitors(team.shop, team.blog, team.etcd) as afterwards:
        said = _recover(team, host, lambda: cluster.hosts.cable(host.number, "out"))
        assert "Switched volume shop_db" in said
        host.run(f"pgrep -x postgres && touch {_VOLUMES}/shop_db/data/{mark}")
        returned_s = time.time()
        cluster.hosts.cable(host.number, "in")
        cluster.nodes = [*cluster.nodes, host]
        host.until("! pgrep -x postgres")
        team.until_every_host_serves()
        cluster.entries = cluster.nodes
        afterwards.callback(doubtful.update, ((e, team.give_up_since(e, returned_s)) for e in services))
    assert host.name not in cluster.nodes_of("shop_db")
    rows = (line.split() for line in team.follow(said, "trash ls").splitlines())
    (id,) = (row[0] for row in rows if {"shop_db", host.name, "unsent-writes"} <= set(row))
    team.covey("trash", "restore", id, "--into", "rescued")
    host.run(f"test -e {_VOLUMES}/rescued/data/{mark}")
    strays = set(doubtful["shop_db"]) - set(team.shop.sql("SELECT item FROM shop_order"))
    print(f"the host has confirmed {len(strays)} orders from its old database", flush=True)
    for each in strays:
        host.run(f"grep -rq {each} {_VOLUMES}/rescued/data")
    team.covey("volume", "rm", "--force", "rescued")
    team.covey("trash", "rm", id)


def _recover(team: Team, host: Host, take_away: Callable[[], None], saved: Collection[str] = ()) -> str:
    """Lose a host soon after the backups, and bring the applications back as Covey advises. Returns what it says."""
    cluster = team.cluster
    services = team.saved_on(host)
    for each in services:
        if each not in saved:
            team.covey("backup", "run", each)
    cluster.until_sent(*team.standbys.values())
    print(f"\n{time.strftime('%X')} {host.name} is lost, with the data of {services}", flush=True)
    cluster.nodes = cluster.entries = cluster.others(host)
    cluster.expect_loss()
    take_away()
    cluster.until("the node to be down", lambda: " Down " in cluster.covey("node", "ls"))
    team.etcd.until_written()
    status, command = team.status(), f"node recover {host.name}"
    plan = team.follow(status, command, "--plan")
    for each in services:
        if each in team.standbys:
            team.give_up(each, re.findall(rf"{each}\.1\b.*written after (.*? UTC)", plan)[0])
        else:
            team.give_up(
                each, re.findall(r"backup of (.*? UTC)", team.covey("service", "ps", "--no-trunc", each))[0]
            )
    said = team.follow(status, command, exit_code=1)  # etcd's member is left
    left = set(re.findall(r"(?m)^- (\w+)\.\d", _to_do(said)))
    assert left <= {"etcd_etcd", "shop_redis"} - team.standbys.keys()
    if "shop_redis" in left:  # the queue has no backup
        team.follow(_to_do(said), "service start --empty shop_redis.1")
    return said


def _to_do(said: str) -> str:
    _, to_do = said.split("Still to do:")
    return to_do


def _replace(team: Team, host: Host, to_do: str) -> None:
    cluster = team.cluster
    team.follow(to_do, f"node demote {host.name}")
    (new,) = cluster.hosts.up(max(each.number for each in cluster.hosts) + 1, btrfs=cluster.btrfs)
    use_index(new)
    team.follow(to_do, "node add --role manager", *cluster.package, f"root@{new.address}")
    _replace_member(team, int(re.findall(r"start --empty etcd_etcd\.(\d)", to_do)[0]))
    team.follow(to_do, f"node rm {host.name}")
    cluster.nodes = [*cluster.nodes, new]
    team.until_every_host_serves()
    cluster.entries = cluster.nodes


def _replace_member(team: Team, slot: int) -> None:
    (script,) = (each["text"] for each in BLOCK.finditer(_GUIDE.read_text()) if "etcdctl" in each[0])
    assert "lost=2 other=1" in script
    script = script.replace("lost=2 other=1", f"lost={slot} other={slot % 3 + 1}")
    manager = f"ssh://root@{team.cluster.entries[0].address}"
    print(team.cluster.hosts.outside.run(f"export COVEY_HOST={manager}; exec 2>&1; set -x\n{script}"))
