"""The dashboard in a real browser."""

from typing import TYPE_CHECKING

import pytest

from tests.support.dev_cluster import DevCluster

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
