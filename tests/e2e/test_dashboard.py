"""The dashboard in a real browser."""

import pytest
from playwright.sync_api import Page, expect

from tests.support.dev_cluster import DevCluster

pytestmark = pytest.mark.root


def test_a_walk_through_the_pages(dev: DevCluster, page: Page) -> None:
    page.goto("")
    expect(page.locator("main")).to_contain_text("0 services")
    dev.create("web", f"{dev.web}:1")
    expect(page.locator("main")).to_contain_text("1 service")
