"""The dashboard's pages of a service, and its actions, in a real browser."""

import re
import shlex
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from covey import limits
from covey.client.views import ServiceDetail
from covey.model.states import Availability
from devcluster import cluster, nodes
from devcluster.paths import OUTSIDE
from tests.support.clusters.dev_cluster import SHORT_DELAYS, DevCluster
from tests.support.clusters.elsewhere import Elsewhere
from tests.support.monitoring.dashboard import Dashboard, run_dashboard

if TYPE_CHECKING:
    from playwright.sync_api import Locator, LocatorAssertions, Page

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(300)]

MARKUP = "<img src=x onerror=alert(1)></span><script>alert(2)</script>"
STAY = "trap 'exit 0' TERM; while :; do sleep 0.2; done"


def expect(found: "Locator") -> "LocatorAssertions":
    from playwright import sync_api  # here, because it takes long

    return sync_api.expect(found)


def detail(dev: DevCluster, name: str) -> ServiceDetail:
    return dev.call(lambda client: client.get_service(name))


def tab(page: "Page", name: str) -> None:
    page.get_by_role("navigation", name="Views").get_by_role("link", name=name).click()


def lines(page: "Page") -> "Locator":
    return page.locator("#log-lines > div:has(time) > span")


def confirm(dev: DevCluster, page: "Page", command: str) -> None:
    """Press the button, once the command beside it, with `--plan`, has printed as many steps as the page shows."""
    expect(page.locator(".command code")).to_have_text(command)
    printed = dev.covey(*shlex.split(command)[1:], "--plan")
    verbs = re.findall(r"^  (create|stop|wait) +\w+\.", printed, re.MULTILINE)
    assert verbs
    assert sorted(page.locator("#plan .verb").all_inner_texts()) == sorted(verbs)
    page.locator("#confirm").click()


def test_a_rollout_is_watched_to_its_end_and_rolled_back_by_button(dev: DevCluster, page: "Page") -> None:
    dev.create("web", "--replicas", "3", "--update-delay", "2s", f"{dev.web}:1")
    page.goto("services/web")
    expect(page.locator("#why")).to_contain_text("3 of 3 tasks of web are running")
    expect(page.locator("#rollback")).to_have_count(0)
    dev.covey("service", "update", "--detach", "--image", f"{dev.web}:2", "web")
    expect(page.locator("h1")).to_contain_text("Updating")
    expect(page.locator("#standing .caption .revision")).to_have_text(["Revision 2", "Revision 1"])
    expect(page.locator("#standing .caption")).to_contain_text("update completed")
    expect(page.locator("#current .revision")).to_have_text(["r2"] * 3)
    expect(page.locator("#past summary small")).to_have_text("3")

    tab(page, "Time line")
    expect(page.locator("#together rect.stopping[x]")).to_have_count(3)
    expect(page.locator(".chart[id^=steps]").first).to_contain_text("start program")
    tab(page, "History")
    expect(page.locator("#revision-2 del")).to_contain_text(["web:1"])
    expect(page.locator("#revision-2 ins")).to_contain_text(["web:2"])

    page.locator("#rollback").click()
    assert detail(dev, "web").revision.number == 2
    confirm(dev, page, "covey service rollback web")
    expect(page.locator("#standing .caption")).to_contain_text("rollback completed")
    assert detail(dev, "web").revision.spec.task.container.image == f"{dev.web}:1"

    tab(page, "History")
    page.locator("#revision-2").get_by_role("link", name="Roll back to this").click()
    confirm(dev, page, "covey service rollback --to 2 web")
    expect(page.locator("#standing")).to_contain_text("web:2")


def test_a_failure_is_one_click_from_its_log_and_is_history_once_mended(
    dev: DevCluster, page: "Page"
) -> None:
    script = f'[ -n "$URL" ] || {{ echo starting; echo URL is not set >&2; exit 3; }}; {STAY}'
    create = ("service", "create", "--detach", "--name", "api", *SHORT_DELAYS, "--restart-delay", "3s")
    dev.covey(*create, dev.tools, "sh", "-c", script)
    page.goto("services/api")
    expect(page.locator("h1")).to_contain_text("Failing")
    expect(page.locator("#why .last-line")).to_contain_text(["URL is not set"])
    page.locator("#failure-logs").click()
    expect(page.locator("#log-lines .stderr span")).to_have_text("URL is not set")
    expect(page.locator("#why")).to_contain_text("3")
    expect(page.locator("#log-state")).to_contain_text("The log has ended: 2 lines")
    failed = page.url

    dev.covey("service", "update", "--detach", "--env-add", "URL=x", "api")
    page.goto("services/api")
    expect(page.locator("h1")).to_contain_text("Running")
    expect(page.locator("main .bad")).to_have_count(0)
    expect(page.locator("#past")).to_contain_text("Failed")

    page.goto(failed)
    expect(lines(page)).to_have_count(2)
    dev.covey("service", "rm", "api")
    expect(page.locator("h1")).to_have_text("The task is gone")
    expect(lines(page)).to_have_count(2)


def test_scale_and_restart_are_refused_after_another_change(dev: DevCluster, page: "Page") -> None:
    dev.create("web", f"{dev.web}:1")
    page.goto("services/web")
    page.locator("#scale").click()
    page.get_by_label("Replicas").fill(str(limits.replicas_max + 1))
    page.keyboard.press("Enter")
    expect(page.get_by_role("alert")).to_contain_text("the maximum is")
    expect(page.locator("#confirm")).to_have_count(0)
    page.get_by_label("Replicas").fill("3")  # the plan follows without a key
    expect(page.locator("#plan .verb")).to_have_text(["create"] * 2)

    dev.scale("web", 2)
    page.locator("#confirm").click()
    expect(page.get_by_role("alert")).to_contain_text("Nothing was done")
    assert detail(dev, "web").desired == 2
    confirm(dev, page, "covey service scale web=3")
    expect(page.locator("#why")).to_contain_text("3 of 3 tasks")

    before = {task.id for task in dev.running("web")}
    page.locator("#restart").click()
    confirm(dev, page, "covey service restart web")
    expect(page.locator("#standing .caption")).to_contain_text("update completed")
    assert not before & {task.id for task in dev.running("web")}


def test_canaries_are_promoted(dev: DevCluster, page: "Page") -> None:
    dev.create("web", "--replicas", "2", "--update-canary", "1", f"{dev.web}:1")
    page.goto("services/web/promote")
    expect(page.get_by_role("alert")).to_contain_text("has no canaries to promote")
    page.goto("services/web")
    dev.covey("service", "update", "--detach", "--image", f"{dev.web}:2", "web")
    expect(page.locator("h1")).to_contain_text("Canaries ready")
    expect(page.locator("#current .tag")).to_have_text(["canary"])
    page.locator("#promote").click()
    expect(page.locator("#plan")).to_contain_text("replaced by its canary")
    confirm(dev, page, "covey service promote web")
    expect(page.locator("#current .revision")).to_have_text(["r2"] * 2)
    expect(page.locator("#promote")).to_have_count(0)


def test_a_node_is_drained_and_made_active(dev: DevCluster, page: "Page") -> None:
    dev.create("web", "--replicas", "3", f"{dev.web}:1")
    dev.create("agent", "--mode", "global", dev.tools)
    page.goto("nodes/w1/drain")
    expect(page.locator("#plan")).to_contain_text("agent.w1 on w1")
    assert dev.call(lambda client: client.get_node("w1")).spec.availability is Availability.ACTIVE
    confirm(dev, page, "covey node update --availability drain w1")
    dev.until("w1 to be empty", lambda: not dev.spread("web")["w1"] and not dev.spread("agent")["w1"])
    page.goto("nodes/w1/activate")
    confirm(dev, page, "covey node update --availability active w1")
    dev.until("the global task", lambda: dev.spread("agent")["w1"])


def test_a_scheduled_job_is_run_and_each_run_has_its_log(dev: DevCluster, page: "Page") -> None:
    job = ("--name", "backup", "--mode", "replicated-job", "--schedule", "0 0 29 2 *")
    dev.covey("service", "create", "--detach", *job, dev.tools, "sh", "-c", "echo $COVEY_TASK_ID saved")
    page.goto("services/backup")
    for number in (1, 2):
        page.get_by_role("link", name="Run now").click()
        confirm(dev, page, "covey service restart backup")
        expect(page.locator("#runs .badge", has_text="Complete")).to_have_count(number)
    page.locator("#runs").get_by_role("link", name="Logs").last.click()
    expect(lines(page)).to_have_count(1)
    page.get_by_role("link", name="Show all").click()
    expect(lines(page)).to_have_count(2)


def test_only_whole_forms_act_and_none_if_read_only(dev: DevCluster, dashboard: Dashboard) -> None:
    dev.create("web", f"{dev.web}:1")
    dev.covey("service", "restart", "web")
    version, own = detail(dev, "web").service.meta.version, {"Origin": dashboard.origin}
    plan = f"revision=2&plan={'0' * 16}"
    for form in (plan, "replicas=2&revision=2", f"{plan}&replicas=-1", f"{plan}x&replicas=2"):
        assert dashboard.request("services/web/scale", form.encode(), own)[0] == 400, form
    assert dashboard.request("services/web/scale", f"{plan}&replicas=2".encode())[0] == 403
    paths = [f"services/web/{each}" for each in ("scale", "restart", "rollback", "promote")]
    actions = re.compile(r'href="services/web/(scale|restart|rollback)')
    assert len(actions.findall(dashboard.request("services/web/history")[1])) == 4
    with run_dashboard(dev.paths.socket("m1"), "--read-only") as reading:
        status, history = reading.request("services/web/history")
        assert (status, actions.findall(history)) == (200, [])
        form = f"{plan}&replicas=2&to=0".encode()
        for path in (*paths, "nodes/w1/drain", "nodes/w1/activate"):
            assert reading.request(path)[0] == 403
            assert reading.request(path, form, {"Origin": reading.origin})[0] == 403
    assert detail(dev, "web").service.meta.version == version


def test_markup_and_control_characters_stay_text(dev: DevCluster, page: "Page") -> None:
    script = rf"""echo "$1"; printf '\033[31mred\033[0m \033]0;title\007 a\rb \342\200\256 \377\n'; {STAY}"""
    dev.create("odd", dev.tools, "sh", "-c", script, "sh", MARKUP)
    dev.covey("service", "update", "--label-add", f"note={MARKUP}\x1b[2J\u202e", "odd")
    shown = f"{MARKUP}\\x1b[2J\\u202e"
    for path, place in (("", "#settings"), ("/history", "#revision-2 ins"), ("/rollback", "#plan del")):
        page.goto(f"services/odd{path}")
        expect(page.locator(place)).to_contain_text(shown)
        expect(page.locator("main img, main script")).to_have_count(0)
    page.goto("services/odd/logs")
    expect(lines(page)).to_have_text([MARKUP, "red \\x1b]0;title\\x07 a\\rb \\u202e \ufffd"])
    page.get_by_label("Search the log").fill("<SCRIPT>alert(2)")
    page.keyboard.press("Enter")
    expect(page.locator("#log-lines mark")).to_have_text(["<script>alert(2)"])
    expect(lines(page)).to_have_text([MARKUP])
    expect(page.locator("main img, main script")).to_have_count(0)


def test_logs_are_followed_and_searched_within_bounds(dev: DevCluster, page: "Page") -> None:
    script = "echo needle; seq 9000; trap 'exit 0' TERM; while sleep 0.2; do seq -w 100; echo tick >&2; done"
    dev.create("talker", dev.tools, "sh", "-c", script)
    page.goto("services/talker/logs")
    expect(page.locator("#log-state")).to_contain_text(f"the last {limits.dashboard_log_lines:,} lines")
    expect(lines(page)).to_have_count(limits.dashboard_log_lines)
    page.get_by_role("button", name="Pause").click()
    last = page.locator("#log-lines time").last
    paused_at = last.inner_text()
    page.get_by_role("button", name="Follow").click()
    expect(last).not_to_have_text(paused_at)
    page.locator("#log-lines").evaluate("list => list.scrollTop -= 500")
    expect(page.locator("#log-state")).to_contain_text("Paused")
    page.locator("#log-lines").evaluate("list => list.scrollTop = list.scrollHeight")
    expect(page.locator("#log-state")).to_contain_text("Following")
    with page.expect_download() as download:
        page.locator("#download").click()
    saved = [line.partition(" | ")[2] for line in download.value.path().read_text().splitlines()]
    assert (download.value.suggested_filename, saved[0], saved[9000]) == ("talker.log", "needle", "9000")
    second = download.value.path().read_text().splitlines()[9001].split()[0]
    page.goto(f"services/talker/logs?q=needle&until={second}")
    expect(page.locator("#log-state")).to_contain_text("The log has ended: 1 matching line")
    page.get_by_label("Since").fill(second)
    page.keyboard.press("Enter")
    expect(page.locator("#log-state")).to_contain_text("The log has ended: 0 matching lines")
    page.goto("services/talker/logs?q=needle")
    expect(lines(page)).to_have_text(["needle"])
    page.goto("services/talker/logs?stream=stderr")
    expect(lines(page).nth(3)).to_have_text("tick")
    expect(page.locator("#log-lines > div:not(.stderr)")).to_have_count(0)


def test_many_windows_of_logs_do_not_block_each_other(dev: DevCluster, page: "Page") -> None:
    dev.create("web", dev.tools, "sh", "-c", f"echo hello; {STAY}")
    for window in [page.context.new_page() for _ in range(5)]:
        window.goto("services/web/logs")
        expect(lines(window)).to_have_text(["hello"])
    assert {each.evaluate("document.hidden") for each in page.context.pages} == {False}


def test_usage_and_logs_go_on_without_a_node(dev: DevCluster, page: "Page") -> None:
    script = "trap 'exit 0' TERM; while sleep 0.5; do echo on $COVEY_NODE_NAME; done"
    dev.create("all", "--mode", "global", dev.tools, "sh", "-c", script)
    page.goto("services/all/usage")
    expect(page.locator(".plot path[d*=L]")).to_have_count(6)
    expect(page.locator("#figures tbody tr")).to_contain_text(
        [re.compile(r"\d%.*iB")] * 3, use_inner_text=True
    )
    nodes.pause(dev.paths, "w2")
    page.goto("services/all/logs")
    expect(page.locator("#log-lines .warning").first).to_contain_text("w2")
    expect(lines(page).filter(has_text="on w1").first).to_be_attached()
    tab(page, "Usage")
    expect(page.locator(".plot path[d*=L]")).to_have_count(6)  # what was recorded is still there
    for name in ("Overview", "History", "Time line"):
        tab(page, name)
        expect(page.locator("h1")).to_contain_text("all")


def test_a_viewer_reads_logs_and_usage_and_gets_no_action(dev: DevCluster, tmp_path: Path) -> None:
    dev.create("web", dev.tools, "sh", "-c", f"echo hello; {STAY}")
    dev.covey("cluster", "client-certificate", "--role", "viewer", "--directory", str(tmp_path / "v"), "v")
    elsewhere, (prefix, _) = Elsewhere(dev, tmp_path), cluster.inside(dev.paths, OUTSIDE, ["env"])
    variables = {"COVEY_CERT_PATH": str(tmp_path / "v")}
    with run_dashboard(elsewhere.covey_host, env=variables, prefix=tuple(prefix)) as reading:

        def get(path: str, *flags: str) -> str:
            return elsewhere.run("curl", "-si", "-m", "3", *flags, f"{reading.url}services/web{path}").stdout

        assert "1 of 1 tasks of web are running" in (first := get(""))
        assert "services/web/scale" not in first
        assert "start program" in get("/timeline")
        dev.until("the line", lambda: "| hello" in get("/logs/download"))
        dev.until("figures", lambda: "iB / " in get("/usage"))
        dev.until("the history", lambda: "CPU: mean" in get("/usage?range=5m"))
        form = f"revision=1&plan={'0' * 16}&replicas=2"
        assert "is read-only" in get("/scale", "-d", form, "-H", f"Origin: {reading.origin}")
    assert detail(dev, "web").desired == 1
    dev.covey("cluster", "client-certificate", "--revoke", "v")


def test_logs_and_usage_go_on_after_the_manager_was_killed(dev: DevCluster, page: "Page") -> None:
    script = "trap 'exit 0' TERM; i=0; while sleep 0.2; do echo $((i += 1)); done"
    dev.create("count", dev.tools, "sh", "-c", script)
    page.goto("services/count/usage")
    expect(page.locator(".plot path[d*=L]")).to_have_count(2)
    tab(page, "Logs")
    expect(lines(page).first).to_have_text("1")
    nodes.pause(dev.paths, "m1", "manager")
    expect(page.locator("#log-state")).to_contain_text("No more lines for now")
    dev.kill("m1", "manager")
    expect(page.locator("#log-state")).to_contain_text("Following")
    expect(lines(page).nth(lines(page).count() + 10)).to_be_attached()
    numbers = lines(page).all_inner_texts()
    assert numbers == [str(number + 1) for number in range(len(numbers))]
    tab(page, "Usage")
    expect(page.locator(".plot path").first).to_have_attribute("d", re.compile("L.*M.*L"))


def test_the_log_of_a_task_waits_until_it_runs(dev: DevCluster, page: "Page") -> None:
    waits = ("--name", "late", "--constraint", "node.labels.ready==yes")
    dev.covey("service", "create", "--detach", *waits, dev.tools, "sh", "-c", f"echo at last; {STAY}")
    page.goto("services/late")
    expect(page.locator("#why")).to_contain_text("constraint rules out 3")
    page.locator("#current").get_by_role("link", name="late.1").click()
    tab(page, "Logs")
    expect(page.locator("#log-state")).to_contain_text("is not running yet")
    dev.covey("node", "update", "--label-add", "ready=yes", "w1")
    expect(lines(page)).to_have_text(["at last"])


def test_a_task_that_was_replaced_on_a_lost_node_is_history(dev: DevCluster, page: "Page") -> None:
    dev.create("web", "--replicas", "3", f"{dev.web}:1")
    page.goto("services/web")
    nodes.power_loss(dev.paths, "w2")
    expect(page.locator("#past")).to_contain_text("Abandoned (its node is down)")
    expect(page.locator("#current .badge")).to_have_text(["Running"] * 3)
    expect(page.locator("#standing .caption")).to_contain_text("3 running")


def test_a_risky_change_needs_a_confirmation(dev: DevCluster, page: "Page") -> None:
    dev.create("wiki", "--replicas-max-per-node", "1", "--mount", "source=up,target=/up", dev.tools)
    page.goto("services/wiki/scale?replicas=2")
    expect(page.locator(".notice.bad").first).to_contain_text("cannot share volume up")
    expect(page.locator(".command code")).to_have_text("covey service scale wiki=2 --accept-risk")
    page.locator("#confirm").click()
    expect(page.locator("#accept-risk")).to_be_focused()
    assert detail(dev, "wiki").desired == 1
    page.locator("#accept-risk").check()
    page.locator("#confirm").click()
    dev.until("the second replica", lambda: detail(dev, "wiki").desired == 2)
