"""The ordinary events of a month. Each uses the commands that the manual gives for it."""

import json
import re
from collections.abc import Iterator
from contextlib import contextmanager
from http.client import HTTPException

import pytest

from tests.apps import shop as releases
from tests.month.host_events import cut_off_host, lost_host, patched_hosts, renamed_and_lost, two_lost_hosts
from tests.month.team import Team
from tests.support.hosts.systemd_hosts import APT, OUTSIDE, Host

_MISTAKES = (
    *(releases.FAILED_MIGRATION, releases.WRONG_HOST, releases.BAD_NGINX, releases.MISSING_MODULE),
    *(releases.UNHEALTHY, releases.BAD_WORKER, releases.LATE_CRASH),
)
_PACKAGES = (
    "libssl3t64 haproxy runc conmon nftables wireguard-go systemd udev openssh-server python3.13-minimal"
)
_PROXY = "pgrep -u haproxy -f /run/covey/proxy"


def good_release(team: Team) -> None:
    with team.visitors():
        team.shop.release()
        team.good_version = team.shop.version


def bad_release(team: Team) -> None:
    mistake = team.chance.choice(_MISTAKES)
    print(mistake.name)
    with team.visitors(*[team.shop] * (mistake in releases.GET_TRAFFIC)):
        assert re.search(mistake.cause, team.shop.fail_and_recover(mistake))


def erroring_release(team: Team) -> None:
    """Its tasks are healthy, but answer orders with errors. Covey takes it back by itself."""
    with team.visitors(team.shop):
        assert releases.BROKEN_PAGE.cause in team.shop.fail_and_recover(releases.BROKEN_PAGE)
    assert "\n  an update failed, so shop_web went back" in team.status()


def interrupted_deploy(team: Team) -> None:
    """A pipeline is cancelled in two deploys. The managers complete the good release, and take back the bad one."""
    shop = team.shop

    def outcomes() -> list[str]:
        return [
            each["outcome"]
            for each in json.loads(team.cluster.covey("stack", "history", "-f", "json", "shop"))
        ]

    def interrupt(*expected: str) -> None:
        tasks, command = team.cluster.running_tasks("shop_web"), ("stack", "deploy", "--rollback-on-failure")
        shop.variables["RELEASE"] = str(shop.version)
        with team.cluster.follow([*command, "-c", "stack.yml", "shop"], shop.variables, shop.folder):
            team.cluster.until("the rollout to begin", lambda: team.cluster.running_tasks("shop_web") - tasks)
        team.cluster.until("the outcome", lambda: "in-progress" not in outcomes())
        team.cluster.until(f"the outcomes {expected}", lambda: outcomes()[: len(expected)] == list(expected))
        team.covey("stack", "history", "shop")

    with team.visitors():
        with shop.next_version():
            interrupt("succeeded")
        team.good_version = shop.version
    with team.visitors(), shop.next_version(releases.BAD_WORKER):
        interrupt("succeeded", "failed")


def careless_changes(team: Team) -> None:
    """Each would give a database other files or a second copy. All are refused, and no task changes."""
    cluster, blog = team.cluster, team.blog
    tasks, (node,) = cluster.running_tasks(), cluster.nodes_of("blog_db")
    renamed = "volumes:\n  db:\n", "volumes:\n  db: {name: posts}\n"
    with team.visitors():
        blog.edit("compose.yaml", *renamed)
        for command in (
            "compose up -d",
            "service scale shop_db=2",
            "service update --mount-add source=orders,target=/var/lib/postgresql/data shop_db",
            f"service update --constraint-add node.hostname!={node} blog_db",
        ):
            assert "--accept-risk" in blog.covey(*command.split(), exit_code=1)
        blog.edit("compose.yaml", *reversed(renamed))
    assert cluster.running_tasks() == tasks


def rollback(team: Team) -> None:
    """A release works, but is taken back."""
    with team.visitors():
        team.shop.release()
        team.shop.check_serves(team.shop.version)
        team.covey("stack", "rollback", "shop")


def scaling(team: Team) -> None:
    with team.visitors():
        for counts in ((3, 4), (1, 2)):
            web, worker, wordpress = team.chance.choices(counts, k=3)
            team.covey("service", "scale", f"shop_web={web}", f"shop_worker={worker}")
            team.blog.covey("compose", "scale", f"wordpress={wordpress}")
            team.until_every_host_serves()


def drain_and_reboot(team: Team) -> None:
    """An application is down while a host with its data is. etcd has its data on all."""
    cluster = team.cluster
    host = team.chance.choice(cluster.nodes)
    with_data = {team.shop: ("shop_db", "shop_redis", "shop_web"), team.blog: ("blog_db", "blog_wordpress")}
    interrupted = [app for app, services in with_data.items() if host.name in cluster.nodes_of(*services)]
    with team.visitors(*interrupted), cluster.without(host):
        team.covey("node", "update", "--availability", "drain", host.name)
        cluster.until("the drain to end", lambda: "Draining" not in cluster.covey("node", "ls"))
        host.reboot()
        team.covey("node", "update", "--availability", "active", host.name)
        team.until_every_host_serves()


def package_updates(team: Team) -> None:
    """apt replaces what Covey runs on. No container restarts, but the host's proxy does."""
    cluster = team.cluster
    host = team.chance.choice(cluster.nodes)
    print(host.name)
    proxy, tasks = host.run(_PROXY), cluster.running_tasks()
    with team.visitors(), cluster.without(host):
        host.run(f"{APT} install --reinstall {_PACKAGES}")
        host.until(f"test ! -e /proc/{proxy}")
        team.until_every_host_serves()
    assert cluster.running_tasks() == tasks


def power_cut(team: Team) -> None:
    """Of one host until the others have noticed, and later of all."""
    _cut(team, team.chance.choice(team.cluster.nodes))
    _cut(team, *team.cluster.nodes)


def _cut(team: Team, *cut: Host) -> None:
    cluster = team.cluster
    print(*(each.name for each in cut))
    numbers, others = [each.number for each in cut], cluster.others(*cut)
    with team.visitors(team.shop, team.blog, team.etcd), cluster.through(*others or cut):
        cluster.expect_loss()
        cluster.hosts.cut(*numbers)
        if others:
            cluster.until("the node to be down", lambda: " Down " in cluster.covey("node", "ls"))
            team.etcd.until_written()
        cluster.hosts.up(*numbers)


def removed_volumes(team: Team) -> None:
    """The blog is removed with its volumes, which come back from the trash."""
    blog = team.blog
    with team.visitors(blog):
        said = blog.covey("compose", "down", "-v", "--yes")
        assert "blog_" not in blog.covey("volume", "ls")
        blog.covey(*said.rpartition("to get them back: covey ")[2].split())
        blog.up()


def restore(team: Team) -> None:
    """The shop's orders and uploads are deleted by mistake. Only those newer than the backups may be lost."""
    shop = team.shop
    with team.visitors():
        saved = list(shop.orders), dict(shop.uploads)
        team.covey("backup", "run", "shop_db")
        team.covey("backup", "run", "shop_web")
    with team.visitors(shop):
        shop.sql("DELETE FROM shop_order")
        team.covey("exec", team.cluster.running_tasks("shop_web").pop(), "sh", "-c", "rm /srv/uploads/*")
        with _in_maintenance(team):
            team.covey("restore", "shop_db", "--from", "backup")
            team.covey("restore", "shop_web", "--from", "backup")
            shop.orders, shop.uploads = saved


def restored_file(team: Team) -> None:
    """One upload is deleted by mistake. It comes back while the shop serves, and no newer one is lost."""
    shop, cluster = team.shop, team.cluster
    tasks, path = cluster.running_tasks(), "/srv" + team.chance.choice(sorted(shop.uploads))
    with team.visitors():
        team.covey("backup", "run", "shop_web")
        shop.upload()
        team.covey("exec", min(cluster.running_tasks("shop_web")), "rm", path)
        assert path in team.covey("backup", "files", "shop_web", "/srv/uploads")
        team.covey("backup", "cp", "shop_web", path, "shop_web:/srv/uploads")
    assert cluster.running_tasks() == tasks


def maintenance(team: Team) -> None:
    """The shop is closed for a release with a migration. The team tries that before it lets visitors in."""
    shop = team.shop
    with team.visitors(shop), _in_maintenance(team):
        orders = shop.sql("SELECT count(*) FROM shop_order")
        shop.release()
        team.good_version = shop.version
        _check_closed(team)
        assert shop.sql("SELECT count(*) FROM shop_order") == orders
        team.covey("service", "maintenance", "on", "--allow-from", OUTSIDE, "shop_nginx")
        shop.check_serves(shop.version)


@contextmanager
def _in_maintenance(team: Team) -> Iterator[None]:
    team.covey("service", "maintenance", "on", "--message", "Back soon.", "shop_nginx")
    _check_closed(team)
    yield
    team.covey("service", "maintenance", "off", "shop_nginx")


def _check_closed(team: Team) -> None:
    for host in team.cluster.nodes:
        with team.cluster.only(host), pytest.raises(HTTPException, match=": 503 "):
            team.shop.order()


def scaled_failed_release(team: Team) -> None:
    """A release fails, and its update pauses. More replicas are needed before somebody takes it back."""
    shop, pauses = team.shop, ("failure_action: rollback", "failure_action: pause")
    with team.visitors():
        shop.edit("stack.yml", *pauses)
        assert releases.MISSING_MODULE.cause in shop.release(releases.MISSING_MODULE)
        shop.edit("stack.yml", *reversed(pauses))
        assert "stays paused" in team.covey("service", "scale", "shop_web=4")
        team.cluster.until("four good replicas", lambda: len(team.cluster.running_tasks("shop_web")) == 4)
        assert shop.versions("web") == {team.good_version}
        team.covey("stack", "rollback", "shop")


EVENTS = (
    *(good_release, bad_release, erroring_release, careless_changes, rollback, scaling, drain_and_reboot),
    *(package_updates, patched_hosts, power_cut, cut_off_host, lost_host, removed_volumes, restore),
    *(interrupted_deploy, two_lost_hosts, renamed_and_lost),
    *(restored_file, maintenance, scaled_failed_release),
)
