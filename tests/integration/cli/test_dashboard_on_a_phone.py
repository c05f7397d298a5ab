"""The dashboard in a browser of 390 px, with a manager's real API."""

from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

from cli.app import run_command
from tests.support.commands.fake_cluster import FakeCluster
from tests.support.monitoring.dashboard import open_browser, run_dashboard

CUT_OFF = "[...document.querySelectorAll('html, .card')].filter(e => e.scrollWidth > e.clientWidth).length"
STACK = """services:
  storefront: {image: 'registry.example.com/shop/storefront:2030.01.%s', volumes: ['uploaded_pictures:/data']}
  background_worker_for_all_invoices: {image: worker, deploy: {replicas: 2}}
volumes: {uploaded_pictures: {}}"""


def test_tables_keep_their_facts_and_the_form_of_a_log_works(tmp_path: Path) -> None:
    from playwright.sync_api import expect

    with (
        TemporaryDirectory() as folder,
        FakeCluster(Path(folder)) as cluster,
        run_dashboard(cluster.host) as dashboard,
        ExitStack() as later,
    ):
        for tag in "12":
            (file := tmp_path / "s.yml").write_text(STACK % tag)
            assert (
                run_command(["--host", cluster.host, "stack", "deploy", "-d", "-c", str(file), "shop"]) == 0
            )
        page = later.enter_context(open_browser(dashboard.url, viewport={"width": 390, "height": 800}))
        for path, fact in (
            ("events", "#list td.detail:not(:empty)"),
            ("stacks/shop", "#releases td .mono"),
            ("volumes", "#list td[data-label=Size]"),
            ("services", "#list td"),
            ("nodes", "#list td"),
            ("services/shop_background_worker_for_all_invoices/timeline", "#together td.bars"),
            ("services/shop_background_worker_for_all_invoices/usage", "#figures td.number"),
        ):
            page.goto(path)
            expect(page.locator(fact).first).to_be_visible()
            assert page.evaluate(CUT_OFF) == 0, path
        page.goto("services/shop_storefront/logs")
        page.get_by_label("Since").fill("10")
        page.keyboard.press("Enter")
        expect(page.locator("#since-fault")).to_contain_text("'10' is not a time")
        assert page.evaluate(CUT_OFF) == 0
        page.get_by_label("Since").fill("10m")
        page.get_by_label("Search the log").fill("needle")
        with page.expect_request("**/logs/download?q=needle&since=10m"):
            page.locator("#download").click()
