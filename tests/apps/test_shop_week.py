"""A team's week with the Django sample, along docs/how-to/run-a-web-application.md."""

import re
import shutil
from collections import Counter
from pathlib import Path

import pytest

from devcluster import nodes
from tests.apps import images
from tests.apps.app_cluster import DevAppCluster
from tests.apps.shop import FAILED_MIGRATION, MISSING_MODULE, Shop
from tests.support.images.buildah import private_buildah

pytestmark = [pytest.mark.root, pytest.mark.timeout(3600)]


def test_a_week_of_the_shop(dev: DevAppCluster, tmp_path: Path) -> None:
    shop = Shop(dev, tmp_path)
    build_and_open(shop, tmp_path / "buildah")
    for day in (scale, restore, lose_power, release_during_slow_work, change_the_password, fail_twice):
        print(f"\n=== {day.__name__}")
        try:
            day(shop)
        except AssertionError:
            shop.covey("stack", "ps", "--no-trunc", "shop")  # why tasks have ended
            shop.covey("service", "logs", "--timestamps", "--tail=100", "shop_web")
            raise
        shop.check_data()


def task_ids(shop: Shop, *services: str) -> set[str]:
    return {task.id for each in services for task in shop.dev.running(f"shop_{each}")}


def build_and_open(shop: Shop, store: Path) -> None:
    base = (shop.folder / "app/Dockerfile").read_text().split()[1]
    images.load(shop.dev, base, images.STAND_INS[base]())
    shop.variables |= private_buildah(store)
    shop.covey("build", "-t", "shop:1", "app")
    shutil.rmtree(store / "store")
    shop.deploy()
    shop.dev.until("the first order", shop.order)
    services = ("nginx", "web", "worker", "db", "redis")
    before = task_ids(shop, *services)
    shop.deploy()
    assert task_ids(shop, *services) == before


def release_during_slow_work(shop: Shop) -> None:
    before = task_ids(shop, "nginx", "web", "worker")
    shop.edit("nginx.conf", "listen 80;", "listen 80; server_tokens off;")
    with shop.customers(slow=True):
        shop.release()
    assert not before & task_ids(shop, "nginx", "web", "worker")
    shop.check_serves(shop.version)


def scale(shop: Shop) -> None:
    def all_have_a_share() -> bool:
        counts = Counter(shop.replicas[start:][-200:])
        return len(counts) == 4 and min(counts.values()) >= 25

    with shop.customers():
        shop.covey("service", "scale", "shop_web=4")
        start = len(shop.replicas)
        shop.dev.until("each replica to get at least half of an even share", all_have_a_share, 600)
        print("orders by replica:", sorted(Counter(shop.replicas[start:]).values()))
        shop.covey("service", "scale", "shop_web=2")


def change_the_password(shop: Shop) -> None:
    database = task_ids(shop, "db")

    def stopping() -> list[str]:
        tasks = shop.dev.tasks("shop_web") + shop.dev.tasks("shop_worker")
        return [task.id for task in tasks if not task.runs and not task.state.terminal]

    with shop.customers(slow=True):
        shop.set_login("shop_1")  # the user's name must change too
        assert "password authentication failed" in shop.deploy(exit_code=1)
        shop.set_login("shop_2")
        shop.deploy()
        shop.dev.until_none("old tasks", stopping)
        shop.sql("DROP USER shop_1")
        shop.order()
    assert task_ids(shop, "db") == database


def fail_twice(shop: Shop) -> None:
    """Neither rollback may start the release whose migration has failed."""
    good, serving = shop.version, task_ids(shop, "web")
    with shop.customers():
        assert re.search(FAILED_MIGRATION.cause, shop.release(FAILED_MIGRATION))
        assert re.search(FAILED_MIGRATION.cause, shop.covey("service", "why", "shop_migrate"))
        output = shop.release(MISSING_MODULE)
        assert re.search(MISSING_MODULE.cause, output)
        assert "covey stack rollback shop" in output
        assert "shop_worker" in shop.covey("stack", "rollback", "--plan", "shop")
        assert shop.versions("worker") == {shop.version}
        assert "shop_migrate" in shop.covey("stack", "rollback", "shop")
        shop.check_serves(good)
        shop.covey("stack", "rollback", "shop")
        shop.check_serves(good)
        assert task_ids(shop, "web") == serving
        shop.release()
    shop.check_serves(shop.version)


def restore(shop: Shop) -> None:
    shop.covey("backup", "run", "shop_db")
    shop.covey("backup", "run", "shop_web")
    shop.covey("backup", "ls")
    shop.sql("DELETE FROM shop_order")
    shop.covey("exec", "shop_web.1", "sh", "-c", "rm /srv/uploads/*")
    shop.covey("service", "stop", "shop_nginx", "shop_web", "shop_worker")
    shop.covey("restore", "shop_db", "--from", "backup")
    shop.covey("restore", "shop_web", "--from", "backup")
    shop.covey("service", "start", "shop_worker", "shop_nginx")
    shop.dev.until("an order", shop.order)


def lose_power(shop: Shop) -> None:
    for node in shop.dev.config.nodes:
        nodes.power_loss(shop.dev.paths, node)
    shop.dev.power_on()
    for service in ("db", "redis", "worker", "web", "nginx"):
        shop.dev.until_ready(f"shop_{service}")
    shop.dev.until("an order", shop.order)
    shop.check_serves(shop.version)
