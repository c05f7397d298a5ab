"""What the dashboard's plans say is what happens, in a real browser whose requests take 150 ms."""

import json
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from covey.model.states import Availability
from devcluster.images import samples
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.data import database_image

if TYPE_CHECKING:
    from playwright.sync_api import LocatorAssertions, Page

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]

STACK = """
x-quick: &quick
  stop_grace_period: 100ms
  deploy: {replicas: %(replicas)d, update_config: {monitor: 2s}, rollback_config: {monitor: 100ms}}
services:
  web: {<<: *quick, image: "%(image)s", entrypoint: [sh, -c, "%(script)s"]}
"""
DATABASE = """
services:
  db:
    image: %s
    entrypoint: [sh, -c, "date > /var/lib/postgresql/data/PG_VERSION; exec sleep 999"]
    stop_grace_period: 100ms
    volumes: [rows:/var/lib/postgresql/data]
    x-volume-sharing: exclusive
    deploy: {update_config: {monitor: 3s}, rollback_config: {monitor: 100ms}}
volumes: {rows: {}}
"""
GOOD, BROKEN = "exec sleep 999", "exit 3"
ON_W1 = ("--constraint", "node.hostname==w1")


@pytest.fixture
def slow(page: "Page") -> "Page":
    session = page.context.new_cdp_session(page)
    session.send("Network.enable")
    speeds = {"downloadThroughput": -1, "uploadThroughput": -1}
    session.send("Network.emulateNetworkConditions", {"offline": False, "latency": 150, **speeds})
    return page


def expect(page: "Page", selector: str) -> "LocatorAssertions":
    from playwright import sync_api  # here, because it takes long

    return sync_api.expect(page.locator(selector))


def deploy(dev: DevCluster, folder: Path, script: str, replicas: int = 1) -> tuple[str, ...]:
    (file := folder / "s.yml").write_text(
        STACK % {"image": dev.tools, "script": script, "replicas": replicas}
    )
    return "stack", "deploy", "-c", str(file), "shop"


def outcomes(dev: DevCluster) -> list[str]:
    return [each["outcome"] for each in json.loads(dev.covey("stack", "history", "-f", "json", "shop"))]


def confirm_twice(page: "Page") -> None:
    """Click again while the first request is under way."""
    page.locator("#confirm").wait_for()
    posts = list[str]()
    page.on("request", lambda request: posts.append(request.method))
    page.evaluate(
        "() => [0, 100].forEach((ms) => setTimeout(() => document.getElementById('confirm').click(), ms))"
    )
    expect(page, "#done").to_contain_text("carried out, once")
    assert posts.count("POST") == 2


def test_a_failed_release_is_undone_once_by_a_double_click(
    dev: DevCluster, slow: "Page", tmp_path: Path
) -> None:
    dev.covey(*deploy(dev, tmp_path, GOOD))
    assert "Release 2 of stack shop has failed" in dev.refused(*deploy(dev, tmp_path, BROKEN))
    slow.goto("stacks/shop/releases/2")
    expect(slow, "#rollback").to_have_count(0)
    slow.locator("#undo").click()
    expect(slow, "#plan").to_contain_text("Target: release 1")
    confirm_twice(slow)
    dev.until("the rollback", lambda: outcomes(dev) == ["succeeded", "failed", "succeeded"])
    expect(slow, "#rollback").to_have_count(0)  # it could only return to the failed release


@pytest.mark.campaign
def test_a_rollback_is_not_made_after_a_stop_and_can_be_undone(
    dev: DevCluster, slow: "Page", tmp_path: Path
) -> None:
    for script in (GOOD, f"true; {GOOD}"):
        dev.covey(*deploy(dev, tmp_path, script))
    slow.goto("stacks/shop/rollback")
    dev.covey("service", "stop", "shop_web")
    slow.locator("#confirm").click()
    expect(slow, "[role=alert]").to_contain_text("Nothing was done")
    assert outcomes(dev) == ["succeeded"] * 2
    dev.covey("service", "start", "shop_web")
    slow.goto("stacks/shop/rollback")
    confirm_twice(slow)
    dev.until("the rollback", lambda: outcomes(dev) == ["succeeded"] * 3)
    slow.get_by_role("link", name="Undo release 3").click()
    expect(slow, "#plan").to_contain_text("Target: release 2")


@pytest.mark.campaign
def test_a_drain_stops_only_what_its_plan_names_and_when_it_says(dev: DevCluster, slow: "Page") -> None:
    dev.create("web", "--replicas", "3", f"{dev.web}:1")
    slow.goto("nodes/w1/drain")
    dev.create("db", "--mount", "source=rows,target=/data", *ON_W1, dev.tools)
    dev.covey("exec", "db", "touch", "/data/row")
    dev.covey("service", "update", "--constraint-rm", ON_W1[1], "db")
    slow.locator("#confirm").click()
    expect(slow, "[role=alert]").to_contain_text("Nothing was done")
    assert dev.call(lambda client: client.get_node("w1")).spec.availability is Availability.ACTIVE
    expect(slow, "#plan").to_contain_text("db.1 on w1")
    expect(slow, "main").not_to_contain_text("at the drain deadline")
    confirm_twice(slow)
    dev.until("the database to stop", lambda: not dev.running("db"))


@pytest.mark.campaign
def test_scaling_keeps_the_healthy_task_and_uses_up_no_release(
    dev: DevCluster, slow: "Page", tmp_path: Path
) -> None:
    dev.covey(*deploy(dev, tmp_path, GOOD, 2))
    dev.refused(*deploy(dev, tmp_path, BROKEN, 2))
    service_id = dev.call(lambda client: client.get_service("shop_web")).service.id

    def healthy() -> set[str]:
        first = dev.call(lambda client: client.revisions(service_id))[0].id
        tasks = dev.call(lambda client: client.tasks(service_id=service_id))
        return {each.id for each in tasks if each.revision_id == first and each.desired_state.wants_up}

    assert len(kept := healthy()) == 1
    slow.goto("services/shop_web/restart")
    expect(slow, ".action .notice").to_contain_text(["rolls out its failed update"])
    slow.goto("services/shop_web/scale?replicas=1")
    confirm_twice(slow)
    assert healthy() == kept
    for count in (2, 1) * 4:
        dev.covey("service", "scale", f"shop_web={count}")
    assert len(healthy()) == 1
    assert dev.call(lambda client: client.get_service("shop_web")).service.update_status.state.paused
    slow.goto("stacks/shop/releases/1")
    slow.locator("#rollback").click()
    confirm_twice(slow)
    dev.until("the rollback", lambda: outcomes(dev)[2:] == ["succeeded"])


@pytest.mark.campaign
def test_a_backup_that_cannot_be_read_says_so_and_its_command_stops_nothing(
    dev: DevCluster, slow: "Page", tmp_path: Path
) -> None:
    (tmp_path / "secret").write_text(f"RESTIC_REPOSITORY={tmp_path}/root\nRESTIC_PASSWORD=secret\n")
    dev.covey("secret", "create", "backups", str(tmp_path / "secret"))
    try:
        dev.covey("backup", "destination", "backups")
        dev.create("db", "--mount", "source=kept,target=/data", "--backup", "@yearly", dev.tools)
        dev.covey("exec", "db", "touch", "/data/row")
        dev.covey("backup", "run", "db")
        (tmp_path / "root").rename(tmp_path / "away")
        dev.refused("backup", "run", "db")
        slow.goto("volumes/kept")
        expect(slow, "tbody:has-text('Backup') .badge").to_have_text("Last attempt failed")
        tasks, command = (
            dev.running("db"),
            slow.locator("tbody:has-text('Backup') .command code").inner_text(),
        )
        assert command.startswith("covey restore db --from ")
        dev.refused(*command.split()[1:])
        assert dev.running("db") == tasks
    finally:
        dev.sweep()
        dev.covey("backup", "destination", "--rm")
        dev.covey("secret", "rm", "backups")


@pytest.mark.campaign
def test_the_earlier_image_of_a_database_is_a_risk_for_service_and_stack(
    dev: DevCluster, slow: "Page", tmp_path: Path
) -> None:
    for maker in ("one", "two"):
        image = database_image.push(
            dev.paths, f"{maker}/postgres", samples.web("1" if maker == "one" else "2")
        )
        (file := tmp_path / "s.yml").write_text(DATABASE % image)
        dev.covey("stack", "deploy", "-c", str(file), "shop")
    dev.until(
        "its files to be reported",
        lambda: "unable to read" in slow.request.get("stacks/shop/rollback").text(),
    )
    for path in ("services/shop_db/rollback", "stacks/shop/rollback"):
        slow.goto(path)
        expect(slow, ".action").to_contain_text("may be unable to read them")
    slow.locator("#accept-risk").check()
    confirm_twice(slow)
    dev.until("the rollback", lambda: outcomes(dev) == ["succeeded"] * 3)
