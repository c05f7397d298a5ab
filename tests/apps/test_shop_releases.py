"""Twenty releases of the Django sample under load, ten of them bad."""

import re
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


def test_twenty_releases(dev: DevAppCluster, tmp_path: Path) -> None:
    shop = Shop(dev, tmp_path)
    shop.load_image()
    shop.deploy()
    dev.until("the first order", shop.order)
    good, report, misleading = shop.version, list[str](), list[str]()
    for number, mistake in enumerate(RELEASES, 1):
        title = f"release {number}, {mistake.name if mistake else 'good'}"
        print(f"\n=== {title}")
        with shop.customers(slow=number in WITH_SLOW_WORK, may_lose=mistake in GET_TRAFFIC) as visits:
            if mistake is GOOD:
                if "health check fails" in shop.release():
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
