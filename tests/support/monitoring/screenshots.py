"""Takes pictures of the dashboard on a dev cluster of its own.

    make screenshots              # those of the docs, into docs/images
    make screenshots TO=FOLDER    # every page: empty, busy, broken, dark, and on a phone

Those of the docs have the font Inter (Debian's fonts-inter). Without it, the dashboard uses that of the system.
"""

import os
import re
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

from playwright.sync_api import Page, expect

from devcluster import nodes
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.managers import several_managers
from tests.support.monitoring.dashboard import open_browser, run_dashboard
from tests.support.monitoring.usage_week import bad_night, give_history, write_week

ROOT = Path(__file__).parents[3]
IMAGES = ROOT / "docs/images"
LISTS = (
    *("", "map", "stacks", "services", "schedules", "nodes", "networks", "routes", "volumes?sizes=1"),
    *("images", "secrets", "events", "usage?range=5m"),
)
DESK, PHONE = {"width": 1280, "height": 720}, {"width": 390, "height": 800}


def fill(dev: DevCluster) -> None:
    """A stack, services and a scheduled job; `web` stays in the middle of an update."""
    os.environ["COVEY_DEV_REGISTRY"] = dev.paths.registry
    dev.covey("stack", "deploy", "-c", str(ROOT / "deploy/stacks/shop.yml"), "shop", timeout_s=180)
    reserve = ("--reserve-cpu", "0.25", "--reserve-memory", "512M")
    dev.create("web", "--replicas", "10", "--publish", "8080:80", *reserve, f"{dev.web}:1")
    route = (
        "--route",
        "api.localhost/v1,sticky=true,strip-prefix=true,timeout=2m",
        "--allow-from",
        "10.0.0.0/8",
    )
    dev.create("api", "--replicas", "4", "--network", "shop_default", *route, *reserve, f"{dev.web}:1")
    dev.covey("service", "update", "--env-add", "POOL=8", "--update-parallelism", "0", "api")
    dev.covey(
        "service",
        "create",
        "-d",
        "--name",
        "backup",
        "--mode",
        "replicated-job",
        "--schedule",
        "*/20 * * * * *",
        dev.tools,
        "true",
    )
    dev.covey("node", "update", "--label-add", "zone=north", "w1")
    slowly = ("--update-parallelism", "4", "--update-delay", "1h")
    dev.covey("service", "update", "-d", *slowly, "--image", f"{dev.web}:2", "web")


def break_services(dev: DevCluster) -> None:
    """One service fails, one finds no node, and each run of a job fails."""
    fail = "echo starting; echo 'cannot reach smtp.internal:25' >&2; exit 1"
    dev.covey("service", "create", "-d", "--name", "mailer", dev.tools, "sh", "-c", fail)
    dev.covey("service", "create", "-d", "--name", "train", "--device", "/dev/fuse", dev.tools)
    job = ("--mode", "replicated-job", "--schedule", "*/20 * * * * *", "--restart-condition", "none")
    dev.covey("service", "create", "-d", "--name", "nightly_sales_report", *job, dev.tools, "false")


def all_paths(dev: DevCluster) -> Iterator[str]:
    yield from LISTS
    yield from ("map?service=web", "stacks/shop", "networks/shop_default", "no-such-page")
    yield from (node_path(dev, "w1"), node_path(dev, "w2"))
    yield from (
        f"services/web{view}" for view in ("", "/history", "/timeline", "/usage", "/logs", "/rollback")
    )
    yield from ("services/api", "services/api/history", "services/shop_database/stop")


def node_path(dev: DevCluster, name: str) -> str:
    return "nodes/" + dev.call(lambda client: client.get_node(name)).id


def take(page: Page, path: str, file: Path, *, whole: bool = True) -> None:
    page.goto(path)
    if path.partition("?")[0].partition("/")[0] in ("", "map", "nodes"):  # processors need a second reading
        expect(page.locator("main")).not_to_contain_text(
            re.compile(r"CPU\s*\u2013[^%]{0,40}Memory\s*\d|Busiest CPU\s*\u2013")
        )
    expect(page.locator("main")).not_to_contain_text("Asking the nodes")
    page.screenshot(path=file, full_page=whole, animations="disabled")


def take_all(page: Page, paths: list[str], folder: Path, prefix: str) -> None:
    for path in paths:
        name = "".join(each if each.isalnum() else "-" for each in path[:24]) or "overview"
        take(page, path, folder / f"{prefix}-{name}.png")


def take_history(dev: DevCluster, page: Page, folder: Path | None) -> None:
    """The week of w2 is made up."""
    with TemporaryDirectory() as temporary:
        week, now_s = Path(temporary, "week.db"), int(time.time())
        write_week(week, ("db", "report", "web"), now_s, bad_night((now_s - 7 * 3_600) // 600 * 600))
        give_history(dev, "w2", week)
    dev.create("report", "--limit-memory=512M", "--limit-cpu=2", f"{dev.web}:1")
    paths = ["services/report/usage?range=24h", "usage?range=7d", f"{node_path(dev, 'w2')}/usage?range=7d"]
    if not folder:
        take(page, paths[0], IMAGES / "dashboard-usage.png", whole=False)
        return
    for name, size in (("dark", DESK), ("phone", PHONE), ("light", DESK)):
        page.emulate_media(color_scheme="dark" if name == "dark" else "light")
        page.set_viewport_size(size)
        take_all(page, paths, folder, f"history-{name}")


def main(folder: Path | None) -> None:
    with (
        several_managers("shots", managers=3, workers=3) as dev,
        run_dashboard(dev.paths.socket("m1")) as dashboard,
        open_browser(dashboard.url, viewport=DESK) as page,
    ):
        if folder:
            take_all(page, list(LISTS), folder, "empty")
        fill(dev)
        page.goto("map?service=web")
        expect(page.locator("#rollout")).to_contain_text("r2 × 4")  # noqa: RUF001
        if folder:
            take_all(page, list(all_paths(dev)), folder, "busy")
        else:
            take(page, "services/web/timeline", IMAGES / "dashboard-timeline.png", whole=False)
            take(page, "nodes", IMAGES / "dashboard-node.png", whole=False)
        take_history(dev, page, folder)
        dev.covey("service", "rm", "report")
        break_services(dev)
        page.goto("")
        expect(page.locator("#problems")).to_contain_text("mailer: failing")
        if not folder:
            take(page, "", IMAGES / "dashboard-overview.png", whole=False)
        nodes.power_loss(dev.paths, "w1")
        expect(page.locator("#problems")).to_contain_text("w1 is down")
        expect(page.locator("#busy")).to_contain_text("4 of 10")
        expect(page.locator("#busy")).not_to_contain_text("api")
        if not folder:
            page.set_viewport_size({**DESK, "height": 630})
            take(page, "map", IMAGES / "dashboard-map.png", whole=False)
            return
        paths = [
            *all_paths(dev),
            *(f"services/{name}" for name in ("mailer", "train", "nightly_sales_report")),
        ]
        take_all(page, paths, folder, "broken")
        page.emulate_media(color_scheme="dark")
        take_all(page, paths, folder, "dark")
        page.emulate_media(color_scheme="light")
        page.set_viewport_size(PHONE)
        take_all(page, paths, folder, "phone")


if __name__ == "__main__":
    main(Path(sys.argv[1]) if sys.argv[1:] else None)
