"""`covey dashboard` with a manager's real API, and no browser."""

import asyncio
import re
import signal
import socket
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import urlsplit

import aiohttp

from cli.app import run_command
from tests.support.commands.fake_cluster import FakeCluster
from tests.support.monitoring.dashboard import Dashboard, run_dashboard
from tests.support.waiting import TIMEOUT_S


def form_of(plan: str) -> bytes:
    """Return what the button of a plan sends, with its risks accepted."""
    fields = re.findall(r'(?:type="hidden"|id="accept-risk") name="(\w+)" value="(\w+)"', plan)
    return "&".join(map("=".join, fields)).encode()


def confirm(dashboard: Dashboard, path: str) -> str:
    """Press the button of a plan twice, and return the plan."""
    _, plan = dashboard.request(path)
    for _ in range(2):
        assert 'id="done"' in dashboard.request(path, form_of(plan), {"Origin": dashboard.origin})[1]
    return plan


def until_shown(dashboard: Dashboard, path: str, text: str) -> str:
    """Follow a page as its script does."""

    async def follow() -> str:
        async with (
            asyncio.timeout(TIMEOUT_S),
            aiohttp.ClientSession() as session,
            session.ws_connect(dashboard.url + path, origin=dashboard.origin) as page_socket,
        ):
            while True:
                name, page = await page_socket.receive_json()
                if name == "page" and text in page:
                    return str(page)

    return asyncio.run(follow())


def test_plans_name_what_they_do_and_events_tell_of_it() -> None:
    with (
        TemporaryDirectory() as folder,
        FakeCluster(Path(folder)) as cluster,
        run_dashboard(cluster.host, "--name", "staging") as dashboard,
    ):
        for words in (
            ("create", "-d", "--name", "web", "-e", "A=1", "nginx"),
            ("update", "-d", "--env-add", "A=2", "--update-monitor", "0s", "web"),
            ("scale", "-d", "web=2"),
            (
                "create",
                "-d",
                "--name",
                "job",
                "--mode",
                "replicated-job",
                "--schedule",
                "0 0 29 2 *",
                "nginx",
            ),
        ):
            assert run_command(["--host", cluster.host, "service", *words]) == 0
        page = until_shown(dashboard, "services/web", "update completed")
        assert "<title>web · staging · Covey</title>" in page
        plan = dashboard.request("services/web/rollback")[1]
        assert re.search(r'id="confirm">Roll back to revision 1, of [\w ]+ ago<', plan)
        for name in ("web", "job"):
            plan = dashboard.request(f"services/{name}/restart")[1]
            assert ("create" in plan, "force" in plan, "is complete" in plan) == (True, False, False)

        until_shown(dashboard, "services/web", "2 of 2 up to date")
        plan = confirm(dashboard, "services/web/stop")
        assert all(each in plan for each in ("web would have no running task", 'class="danger"'))
        until_shown(dashboard, "services/web", "No tasks now")
        assert confirm(dashboard, "services/web/start").count(">create<") == 2
        until_shown(dashboard, "services/web", "2 of 2 up to date")
        assert ">create<" in until_shown(dashboard, "events?type=service&q=job", 'href="services/job"')


def test_a_release_is_opened_and_its_stack_rolled_back(tmp_path: Path) -> None:
    with (
        TemporaryDirectory() as folder,
        FakeCluster(Path(folder)) as cluster,
        run_dashboard(cluster.host) as dashboard,
        run_dashboard(cluster.host, "--read-only") as viewer,
    ):
        for tag in "12":
            (file := tmp_path / "s.yml").write_text(
                f"services: {{web: {{image: 'web:{tag}'}}, db: {{image: db}}}}"
            )
            assert run_command(["--host", cluster.host, "stack", "deploy", "-d", "-c", str(file), "s"]) == 0
        for each in (dashboard, viewer):
            pages = until_shown(each, "stacks/s", 'href="stacks/s/releases/2"')
            pages += until_shown(each, "stacks/s/releases/2", "<del>web:1</del><ins>web:2</ins>")
            assert pages.count('id="rollback"') == (2 if each is dashboard else 0)
        paths = ("releases/3", "releases/x", "rollback?to=9")
        assert [dashboard.request(f"stacks/s/{each}")[0] for each in paths] == [404] * 3
        origin, stale = {"Origin": dashboard.origin}, form_of(dashboard.request("stacks/s/rollback?to=1")[1])
        assert viewer.request("stacks/s/rollback", stale, {"Origin": viewer.origin})[0] == 403

        assert (
            run_command(["--host", cluster.host, "service", "update", "-d", "--image", "web:3", "s_web"]) == 0
        )
        assert "Nothing was done" in dashboard.request("stacks/s/rollback", stale, origin)[1]
        plan = confirm(dashboard, "stacks/s/rollback?to=1")
        assert all(
            each in plan
            for each in ("undoes that too", "<del>web:3</del><ins>web:1</ins>", "--to 1 s --accept-risk<")
        )
        until_shown(dashboard, "stacks/s/releases/3", "rollback to release 1")
        assert 'id="confirm"' not in dashboard.request("stacks/s/rollback")[1]


def test_a_browser_that_leaves_at_once_is_no_error() -> None:
    """The dashboard is frozen meanwhile, so that it finds each request together with its end. It logs no traceback."""
    with (
        TemporaryDirectory() as folder,
        FakeCluster(Path(folder)) as cluster,
        run_dashboard(cluster.host) as dashboard,
    ):
        url = urlsplit(dashboard.url)
        head = f"{url.path}services HTTP/1.1\r\nHost: {url.netloc}\r\nOrigin: {dashboard.origin}\r\n"
        upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
        dashboard.process.send_signal(signal.SIGSTOP)
        for request in (f"GET {head}", f"GET {head}{upgrade}Sec-WebSocket-Key: {'A' * 22}==\r\n"):
            with socket.create_connection(("127.0.0.1", url.port or 0), TIMEOUT_S) as browser:
                browser.sendall(f"{request}\r\n".encode())
        dashboard.process.send_signal(signal.SIGCONT)
        assert dashboard.request("services")[0] == 200
