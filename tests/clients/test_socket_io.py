"""The real Socket.IO with two replicas and its default transports, from Chromium: it needs the option `sticky`.

A session begins with several HTTP requests, and moves to a WebSocket. All of them must reach the same task.
"""

import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from devcluster import namespaces
from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.monitoring.dashboard import open_browser
from tests.support.routes.node_proxies import SHOP, clients_of, haproxies

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]

PACKAGE = "socket.io@4.8"
SESSIONS = 10
SERVER = """
const server = require("http").createServer((request, response) => {
  response.setHeader("content-type", "text/html");
  response.end('<script src="/socket.io/socket.io.js"></script>');
});
const task = process.env.COVEY_TASK_NAME;
require("socket.io")(server).on("connection", (socket) => socket.on("who", (answer) => answer(task)));
server.listen(3000);
"""
SESSION = """() => new Promise((resolve) => {
  const socket = io({ forceNew: true, reconnection: false });
  const end = (outcome) => { resolve(outcome); socket.close(); };
  socket.on("connect_error", (error) => end(`failed: ${error.message}`));
  socket.on("disconnect", (reason) => end(`failed: ${reason}`));
  setTimeout(() => end("failed: no WebSocket"), 20000);
  const first = socket.io.engine.transport.name;
  socket.io.engine.once("upgrade", (next) => socket.emit("who", (task) => end(`${first} ${next.name} ${task}`)));
})"""


def sessions(dev: DevCluster, directory: Path, node: str) -> list[str]:
    """How sessions end that a browser outside the cluster opens through a node, each without earlier cookies."""
    browser = directory / "chromium"
    command = shlex.join(namespaces.command(dev.paths.netns(OUTSIDE), ["chromium"]))
    browser.write_text(
        f'#!/bin/sh\nexec {command} "$@" "--host-resolver-rules=MAP shop.test {address_of(node)}, MAP * ~NOTFOUND"\n'
    )
    browser.chmod(0o755)
    outcomes = list[str]()
    with open_browser(SHOP, str(browser), ignore_https_errors=True) as page:
        page.goto("/")
        for _ in range(SESSIONS):
            page.context.clear_cookies()
            outcomes.append(page.evaluate(SESSION))
    return outcomes


def test_socket_io_works_with_two_replicas_once_the_route_is_sticky(dev: DevCluster, tmp_path: Path) -> None:
    node, npm, app = shutil.which("node"), shutil.which("npm"), tmp_path / "app"
    if node is None or npm is None:
        pytest.skip("this machine has no node or no npm")
    app.mkdir()
    (app / "server.js").write_text(SERVER)
    subprocess.run(
        [npm, "install", "--ignore-scripts", "--no-audit", "--prefix", app, PACKAGE], check=True, timeout=300
    )
    mounted = {app: "/app", Path(node): "/node", **{Path(each): each for each in ("/usr", "/lib", "/lib64")}}
    dev.create(
        "chat", "--replicas=2", "--route=shop.test=3000", "--entrypoint=/node", "--stop-signal=KILL",
        *(f"--mount=type=bind,source={at.resolve()},target={to},readonly" for at, to in mounted.items() if at.exists()),
        "--health-cmd=wget -q -O /dev/null http://127.0.0.1:3000/", "--health-interval=1s", "--health-retries=60",
        dev.tools, "/app/server.js",
    )  # fmt: skip
    clients, pids = clients_of(dev, tmp_path), haproxies(dev)
    without = sessions(dev, tmp_path, "w1")
    print(f"without sticky: {without}")
    assert any(each.startswith("failed") for each in without)

    dev.covey("service", "update", "--route-add", "shop.test=3000,sticky=true", "chat")
    for client in clients:
        command = client.curl(SHOP, "--head")
        dev.until("the cookie", lambda: "covey_task=" in subprocess.check_output(command, text=True))  # noqa: B023
    for through in ("m1", "w1"):
        outcomes = sessions(dev, tmp_path, through)
        print(f"through {through}: {outcomes}")
        assert all(each.startswith("polling websocket chat.") for each in outcomes)
        assert len(set(outcomes)) == 2
    assert haproxies(dev) == pids
