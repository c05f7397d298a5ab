"""Twenty releases of the Django sample under load, ten of them bad."""

import re
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.apps.app_cluster import DevAppCluster
from tests.apps.shop import (
    BAD_NGINX,
    BAD_WORKER,
    BROKEN_PAGE,
    FAILED_MIGRATION,
    GET_TRAFFIC,
    LATE_CRASH,
    MISSING_MODULE,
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


@pytest.fixture
def shop(dev: DevAppCluster, tmp_path: Path) -> Shop:
    made = Shop(dev, tmp_path)
    made.load_image()
    made.deploy()
    dev.until("the first order", made.order)
    return made


def test_a_good_release_stays_while_the_database_restarts(dev: DevAppCluster, shop: Shop) -> None:
    """The database is away for longer than errors must persist."""

    def app_tasks() -> set[str]:
        return {task.id for name in ("web", "worker") for task in dev.running(f"shop_{name}")}

    def is_watched() -> bool:
        return len(now := app_tasks()) == len(old) and not now & old

    old = app_tasks()
    with shop.customers(may_lose=True) as visits, ThreadPoolExecutor(1) as team:
        release = team.submit(shop.release)
        dev.until("the new tasks", is_watched, 600)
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
