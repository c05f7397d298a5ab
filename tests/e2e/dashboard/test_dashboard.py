"""The dashboard in a real browser."""

import re
from typing import TYPE_CHECKING

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.monitoring.dashboard import Dashboard

if TYPE_CHECKING:
    from playwright.sync_api import Page

pytestmark = pytest.mark.root


def test_a_walk_through_the_pages(dev: DevCluster, page: "Page") -> None:
    def see(text: str) -> None:
        page.locator("main").get_by_text(text).first.wait_for()

    page.goto("")
    see("No services yet")
    stack = ("--label", "com.docker.stack.namespace=shop")
    dev.create("web", *stack, "--mount", "src=pages,dst=/pages", f"{dev.web}:1")
    see("created")  # without loading the page again
    for section, text in (
        ("Stacks", "shop"),
        ("Services", "1/1"),
        ("Schedules", "No scheduled jobs"),
        ("Nodes", "leader"),
        ("Networks", "ingress"),
        ("Volumes", "web.1"),
    ):
        page.get_by_role("navigation", name="Sections").get_by_text(section).click()
        see(text)
    page.keyboard.type("gm")
    page.get_by_title("web.1: running").wait_for()


@pytest.mark.campaign
def test_the_page_of_a_node_names_the_task_that_fills_it(dev: DevCluster, dashboard: Dashboard) -> None:
    script = "head -c 3000000 /dev/zero >/data/a; head -c 2000000 /dev/zero >/b; echo done; exec sleep 999"
    where = ("--constraint", "node.hostname==w1", "--mount", "src=ballast,dst=/data")
    dev.create("filler", *where, dev.tools, "sh", "-c", script)
    dev.until("its files", lambda: "| done" in dashboard.request("services/filler/logs/download")[1])
    path = "nodes/" + dev.call(lambda client: client.get_node("w1")).id
    row = r"(?s)filler\.1.*>\d+\.\d%<.*>[\d.]+[KM]iB<.*>5\.\d+MB<.*ballast.*>3(\.\d+)?MB<"
    dev.until("its figures", lambda: re.search(row, dashboard.request(path)[1]))
    assert len(re.findall(r"<strong>\s*\d+% <small>", dashboard.request(path)[1])) == 3
