"""The dashboard's page of routes, in a browser, while requests go through a node."""

from typing import TYPE_CHECKING

import pytest

from tests.support.clusters.dev_cluster import DevCluster

if TYPE_CHECKING:
    from playwright.sync_api import Page

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(300)]


def test_requests_and_errors_are_counted_by_route(dev: DevCluster, page: "Page") -> None:
    from playwright.sync_api import expect

    def status(address: str) -> str:
        return dev.exec("w1", "curl", "-s", "-o", "/dev/null", "-w", "%{http_code}", address)

    page.goto("routes")
    expect(page.locator("#list")).to_contain_text("No routes")
    routes = ("http://good.localhost", "http://wrong.localhost=81", "secure.localhost")
    dev.create("web", *(f"--route={each}" for each in routes), f"{dev.web}:1")
    assert [status(f"http://good.localhost/{path}") for path in ("", "", "missing")] == ["200", "200", "404"]
    assert status("http://wrong.localhost/") == "503"
    for host, counts in (("good", ["3", "1", "0"]), ("wrong", ["1", "0", "1"])):
        cells = page.locator(f'[id="r-{host}.localhost"] td')
        for column, count in enumerate(counts, 4):
            expect(cells.nth(column)).to_have_text(count)
    expect(page.locator('[id="r-wrong.localhost"]')).to_contain_text("Failing", timeout=60_000)
    page.goto("services/web/scale?replicas=0")
    expect(page.locator(".notice.bad")).to_have_text("web would have no running task")
    expect(page.locator("#confirm")).to_have_class("danger")
    for path in ("", "services/web", "routes"):
        page.goto(path)
        expect(page.locator("main")).to_contain_text("nothing is listening on port 81 of the tasks of web")
    assert "Route wrong.localhost fails" in dev.covey("cluster", "status")
    secure = page.locator('[id="r-secure.localhost"]')
    expect(secure).to_contain_text("cluster's root")
    expect(secure).to_contain_text("1/1")
    dev.covey("service", "stop", "web")
    expect(secure).to_contain_text("No tasks")
