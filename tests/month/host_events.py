"""The events that take all hosts, or take one away: patching, and a loss for good."""

import json
import os
import re
import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.month.team import Team
from tests.support.commands.pages import BLOCK, ROOT
from tests.support.hosts.package_source import offer_update, version_of
from tests.support.hosts.systemd_hosts import Host, prepare

_BOOT_ID = "cat /proc/sys/kernel/random/boot_id"
_PACKAGE = "asks-for-reboot"
_PATCH_S = 2400
_GUIDE = ROOT / "docs/how-to/when-a-host-is-lost.md"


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
    assert all(f"{each} would have no running task" in plan for each in ("shop_db", "blog_db"))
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
    """Run the command, and yield each host that it reboots. Clients avoid that one. Leaving early kills the command."""
    cluster, command = team.cluster, ["covey", "-H", f"ssh://{logins[0]}", "cluster", "patch", *logins]

    def follow() -> Iterator[Host]:
        assert process.stdout is not None
        for line in process.stdout:
            print(time.strftime("%X"), line, end="", flush=True)
            name, _, step = line.strip().partition(": ")
            if step == "draining":
                cluster.entries = cluster.others(cluster.named(name))
            elif step == "rebooting":
                yield cluster.named(name)
        assert process.wait() == 0

    print(f"\n{time.strftime('%X')} $", *command, flush=True)
    argv = [*cluster.hosts.outside.prefix, "timeout", str(_PATCH_S), *command]
    with subprocess.Popen(
        argv,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        process_group=0,
    ) as process:
        try:
            yield follow()
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)


def lost_host(team: Team, host: Host | None = None) -> None:
    """A host is lost for good, and a new one is added. Only its writes since the last backups may be lost."""
    host, package = host or team.chance.choice(team.cluster.nodes), prepare()
    with team.visitors(team.shop, team.blog, team.etcd):
        _back_up_and_cut(team, host)
        _replace(team, host, _recover(team, host), package)
    assert " Down " not in team.covey("node", "ls")


def _back_up_and_cut(team: Team, host: Host) -> None:
    cluster, shop, blog = team.cluster, team.shop, team.blog
    records = {
        "shop_db": (shop, "orders"),
        "shop_web": (shop, "uploads"),
        "blog_db": (blog, "posts"),
        "blog_wordpress": (blog, "uploads"),
    }
    saved = {
        service: getattr(*record).copy()
        for service, record in records.items()
        if host.name in cluster.nodes_of(service)
    }
    for service in saved:
        assert saved[service]
        team.covey("backup", "run", service)
    print(f"\n{time.strftime('%X')} {host.name} is lost, with the data of {list(saved)}", flush=True)
    cluster.nodes = cluster.entries = cluster.others(host)
    cluster.hosts.save_logs()
    cluster.hosts.cut(host.number)
    cluster.until("the node to be down", lambda: " Down " in cluster.covey("node", "ls"))
    for service, record in saved.items():
        setattr(*records[service], record)
    team.etcd.until_written()


def _recover(team: Team, host: Host) -> str:
    """Bring the applications back as Covey advises. Returns its list of what is still to do."""
    status = team.cluster.attempt(("cluster", "status"), os.environ, team.shop.folder).stdout
    print(status)
    said = _type(team, status, f"node recover {host.name}", exit_code=1)  # etcd's member is left
    to_do = said.partition("Still to do:")[2]
    assert set(re.findall(r"(?m)^- (\w+)\.\d", to_do)) <= {"etcd_etcd", "shop_redis"}
    _type(team, to_do, f"node demote {host.name}")
    if "shop_redis" in to_do:  # the queue has no backup
        _type(team, to_do, "service start --empty shop_redis.1")
    return to_do


def _replace(team: Team, host: Host, to_do: str, package: Path) -> None:
    cluster = team.cluster
    (new,) = cluster.hosts.up(max(each.number for each in cluster.hosts) + 1)
    _type(team, to_do, "node add --role manager --package", str(package), f"root@{new.address}")
    _replace_member(team, int(re.findall(r"start --empty etcd_etcd\.(\d)", to_do)[0]))
    _type(team, to_do, f"node rm {host.name}")
    cluster.nodes = [*cluster.nodes, new]
    team.until_every_host_serves()
    cluster.entries = cluster.nodes


def _replace_member(team: Team, slot: int) -> None:
    (script,) = (each["text"] for each in BLOCK.finditer(_GUIDE.read_text()) if "etcdctl" in each[0])
    assert "lost=2 other=1" in script
    script = script.replace("lost=2 other=1", f"lost={slot} other={slot % 3 + 1}")
    manager = f"ssh://root@{team.cluster.entries[0].address}"
    print(team.cluster.hosts.outside.run(f"export COVEY_HOST={manager}; exec 2>&1; set -x\n{script}"))


def _type(team: Team, advice: str, command: str, *more: str, exit_code: int = 0) -> str:
    assert f"covey {command}" in advice
    return team.covey(*command.split(), *more, exit_code=exit_code)
