"""Releases of the Django sample under load: the good ones stay, and the bad ones do not."""

import json
import re
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from devcluster import nodes
from tests.apps.app_cluster import DevAppCluster
from tests.apps.shop import (
    BAD_NGINX,
    BAD_WORKER,
    BROKEN_PAGE,
    FAILED_MIGRATION,
    GET_TRAFFIC,
    LATE_CRASH,
    MISSING_MODULE,
    SLOW_CRASH,
    TOO_LARGE,
    UNHEALTHY,
    WRONG_HOST,
    Shop,
)

pytestmark = [pytest.mark.root, pytest.mark.timeout(5400)]

GOOD = None
RELEASES = (
    *(GOOD, FAILED_MIGRATION, MISSING_MODULE, UNHEALTHY, GOOD),
    *(BAD_NGINX, TOO_LARGE, GOOD, BAD_WORKER, LATE_CRASH),
    *(GOOD, WRONG_HOST, BROKEN_PAGE, GOOD, GOOD),
    *(GOOD, FAILED_MIGRATION, GOOD, GOOD, GOOD),
)
WITH_SLOW_WORK = (5, 15)
DATABASE_AWAY_S = 35
HOST_AWAY_S = 45
SLOW_START_S = 90


def opened(shop: Shop) -> Shop:
    shop.load_image()
    shop.deploy()
    shop.dev.until("the first order", shop.order)
    return shop


@pytest.fixture
def shop(dev: DevAppCluster, tmp_path: Path) -> Shop:
    return opened(Shop(dev, tmp_path))


@pytest.fixture
def small_shop(dev: DevAppCluster, tmp_path: Path) -> Shop:
    """It has one replica of `web`, which is updated by the defaults: it stops first, and is monitored for 5 seconds."""
    made = Shop(dev, tmp_path)
    made.edit("stack.yml", "      <<: *rolling\n      replicas: 2\n      resources", "      resources")
    made.edit("stack.yml", "30s\n      start_interval: 2s", "3m\n      start_interval: 2s")
    made.edit(
        "stack.yml", "    x-drain-time: 45s  # longer than keepalive_time", "    stop_grace_period: 1m  #"
    )
    return opened(made)


def outcomes(shop: Shop) -> list[str]:
    """Those of the stack's history, oldest first."""
    history = json.loads(shop.dev.covey("stack", "history", "--format", "json", "shop"))
    return [each["outcome"] for each in reversed(history)]


def app_tasks(dev: DevAppCluster) -> set[str]:
    return {task.id for name in ("web", "worker") for task in dev.running(f"shop_{name}")}


def until_replaced(dev: DevAppCluster, old: set[str]) -> None:
    dev.until("the new tasks", lambda: len(now := app_tasks(dev)) == len(old) and not now & old, 600)


def test_a_release_that_keeps_crashing_fails(small_shop: Shop) -> None:
    with small_shop.customers(may_lose=True):
        assert "Rolled back service shop_web" in small_shop.release(SLOW_CRASH)
    assert outcomes(small_shop)[:2] == ["succeeded", "failed"]
    small_shop.check_serves(1)


def test_a_good_release_stays_if_its_only_replica_starts_slowly(small_shop: Shop) -> None:
    small_shop.edit(
        "app/shop/wsgi.py", "application =", f"import time; time.sleep({SLOW_START_S})\napplication ="
    )
    small_shop.edit("stack.yml", "gunicorn shop.wsgi", "gunicorn shop.wsgi --preload")
    with small_shop.customers(may_lose=True) as visits:
        assert "Release 2 has passed" in small_shop.release()
    assert len(visits.lost) > 40, "enough errors to fail a release"
    assert outcomes(small_shop) == ["succeeded", "succeeded"]
    small_shop.check_serves(2)


def test_a_good_release_stays_while_a_host_is_lost(dev: DevAppCluster, shop: Shop) -> None:
    """The host has data that orders need, so they fail until it is back. It is lost while errors are watched."""

    def is_rolled_out() -> bool:
        last = json.loads(dev.covey("stack", "history", "--format", "json", "shop"))[0]
        return last["release"] == 2 and {each["outcome"] for each in last["services"]} <= {"succeeded", None}

    shop.edit("stack.yml", "watch=30s", "watch=2m")
    hosts = (task.node for name in ("web", "db", "redis") for task in dev.running(f"shop_{name}"))
    lost = next(each for each in hosts if each.startswith("w"))
    with shop.customers(may_lose=True) as visits, ThreadPoolExecutor(1) as team:
        release = team.submit(shop.release)
        dev.until("the rollout", is_rolled_out, 600)
        nodes.power_loss(dev.paths, lost)
        time.sleep(HOST_AWAY_S)
        dev.power_on()
        release.result()
    assert visits.lost
    assert outcomes(shop) == ["succeeded", "succeeded"]
    for service in ("db", "redis", "worker", "web", "nginx"):
        dev.until_ready(f"shop_{service}")
    shop.check_serves(2)


def test_a_good_release_stays_while_the_database_restarts(dev: DevAppCluster, shop: Shop) -> None:
    """The database is away for longer than errors must persist."""
    old = app_tasks(dev)
    with shop.customers(may_lose=True) as visits, ThreadPoolExecutor(1) as team:
        release = team.submit(shop.release)
        until_replaced(dev, old)
        shop.covey("service", "stop", "shop_db")
        time.sleep(DATABASE_AWAY_S)
        assert not release.done()
        shop.covey("service", "start", "shop_db")
        assert "Release 2 has passed" in release.result()
    assert len(visits.lost) > 40, "enough errors to fail a release"
    shop.check_serves(2)


def test_twenty_releases(shop: Shop) -> None:
    good, report, misleading = shop.version, list[str](), list[str]()
    for number, mistake in enumerate(RELEASES, 1):
        title = f"release {number}, {mistake.name if mistake else 'good'}"
        print(f"\n=== {title}")
        with shop.customers(slow=number in WITH_SLOW_WORK, may_lose=mistake in GET_TRAFFIC) as visits:
            if mistake is GOOD:
                output = shop.release()
                assert "has passed" in output
                if "health check fails" in output:
                    misleading.append(title)
                good = shop.version
            elif not re.search(mistake.cause, shop.fail_and_recover(mistake)):
                misleading.append(title)
        shop.check_serves(good)
        assert visits.lost or mistake is not BROKEN_PAGE, "lost requests are noticed"
        report.append(f"{title}: lost {len(visits.lost)} of {len(visits.sent)} requests")
    print("", *report, sep="\n")
    shop.check_data()
    assert not misleading
