"""The everyday work of a soak. Each kind gets the number of the round and the manager to call, and undoes what it makes.

Several kinds run at once, in threads, so they use commands and not the Python client. Names have the number of the round,
since what is kept by name only grows with new names.
"""

import json
import os
import shutil
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial

from devcluster.images.oci_layout import BUSYBOX
from devcluster.paths import address_of
from tests.soak import vanishing
from tests.soak.shop import API_HOST, API_REPLICAS_MAX, WAIT_S, Shop
from tests.support.commands import warm_covey
from tests.support.data.database import SERVICE as DATABASE
from tests.support.docker_api.docker_command import shown
from tests.support.routes.acme_cluster import fetch

_PAGES = ("services/shop_box/logs", "services/shop_web/usage", "nodes", "volumes", "images", "events", "")


def deploy(shop: Shop, number: int, manager: str) -> None:
    """A stack with one of everything is deployed, changed and removed."""
    covey, name, port = partial(shop.covey, node=manager), f"app{number}", 8100 + number % 800
    with ExitStack() as undo:
        undo.callback(covey, "volume", "rm", "--force", f"{name}_data")
        undo.callback(covey, "stack", "rm", name)
        for version in ("1", "2"):
            service = {
                "image": f"{shop.dev.web}:{version}",
                "ports": [f"{port}:80"],
                "x-route": f"http://{name}.soak.test=80",
                "secrets": ["key"],
                "configs": ["settings"],
                "volumes": ["data:/data"],
                "stop_grace_period": "2s",
                "deploy": {"replicas": 2, "update_config": {"monitor": "500ms", "parallelism": 2}},
            }
            file = {"file": shop.write("app/file", f"{number} {version}")}
            stack = {"services": {"web": service}, "volumes": {"data": None}}
            stack |= {"secrets": {"key": file}, "configs": {"settings": file}}
            covey("stack", "deploy", "-c", shop.write("app/stack.yml", json.dumps(stack)), name)
            page = partial(fetch, shop.dev, f"http://{address_of(manager)}:{port}/")
            shop.dev.until(f"version {version} of {name}", lambda: f"version={version}" in page())  # noqa: B023


def update(shop: Shop, number: int, manager: str) -> None:
    change = ("update", f"--env-add=ROUND={number}") if number % 2 else ("rollback",)
    shop.covey("service", *change, "shop_web", node=manager)


def build(shop: Shop, number: int, manager: str) -> None:
    name, folder = f"built{number}", shop.folder / "source"
    shop.write("source/Dockerfile", "FROM scratch\nCOPY busybox /bin/\nCOPY version /\n")
    shop.write("source/version", name)
    shutil.copy(BUSYBOX, folder)
    variables = os.environ | shop.builder | {"COVEY_HOST": f"unix://{shop.dev.paths.socket(manager)}"}
    built = warm_covey.run(["build", "-t", name, "."], variables, WAIT_S, folder)
    assert built.returncode == 0, built.stderr
    assert shop.covey("run", "--rm", name, "/bin/busybox", "cat", "/version", node=manager) == name
    shop.dev.until(f"{name} to be removed", lambda: shop.covey("image", "rm", name, node=manager), WAIT_S)


def logs(shop: Shop, _number: int, manager: str) -> None:
    covey = partial(shop.covey, node=manager)
    assert "1999,2000" in covey("service", "logs", "shop_box")
    assert "1999,2000" in covey("stack", "logs", "--tail=3", "shop")
    assert "POST" in covey("route", "logs", "--no-follow", "--tail=100")


def commands(shop: Shop, number: int, manager: str) -> None:
    covey = partial(shop.covey, node=manager)
    for box in shop.boxes.values():
        assert covey("exec", box, "echo", "here") == "here\n"
        assert "task=" in covey("exec", box, "sh", "-c", f"nslookup gone{number} >/dev/null; wget -qO- web")
        assert "terminal" in covey("exec", "-t", box, "echo", "terminal")
        assert "exit code 127" in shop.dev.refused("exec", box, "no-such-program", node=manager)
    box = shop.boxes["w1"]
    covey("cp", shop.write("copied", str(number)), f"{box}:/copied")
    assert "copied" in covey("cp", f"{box}:/copied", "-")
    assert "sleep" in covey("top", box)


def one_offs(shop: Shop, number: int, manager: str) -> None:
    run = ("run", "--rm", f"--name=once{number}", "--constraint=node.hostname==w1", "--network=shop_default")
    assert "task=" in shop.covey(
        *run, "--volume=/scratch", shop.dev.tools, "wget", "-qO-", "web", node=manager
    )
    assert "exit code 3" in shop.dev.refused(
        "run", "--rm", shop.dev.tools, "sh", "-c", "exit 3", node=manager
    )


def docker_commands(shop: Shop, _number: int, manager: str) -> None:
    on_manager, on_w1 = (partial(shown, shop.dev.paths.docker_socket(node)) for node in (manager, "w1"))
    for arguments in ("service ls", "service ps shop_web", "node ls", "network inspect shop_default", "info"):
        assert on_manager(*arguments.split())
    assert on_manager("run", "--rm", shop.dev.tools, "echo", "once") == ["once"]
    assert on_w1("ps")
    assert on_w1("exec", shop.boxes["w1"], "echo", "here") == ["here"]
    assert on_w1("logs", "--tail=1", shop.boxes["w1"])


def looks(shop: Shop, _number: int, manager: str) -> None:
    for arguments in (
        *("service ls", "service ps shop_web", "service why shop_api", "service timeline shop_web"),
        *("service runs shop_report", "service update --plan --force shop_box", "node inspect w1"),
        *("cluster status", "system df", "stats --no-stream", "volume ls", "route ls"),
    ):
        assert shop.covey(*arguments.split(), node=manager)
    report = shop.folder / "report.tar.gz"
    shop.covey("system", "report", str(report), node=manager)
    report.unlink()


def peak(shop: Shop, _number: int, manager: str) -> None:
    """Connections stay open until the autoscaler has added a task."""
    with ExitStack() as connections:
        for _ in range(30):
            connections.enter_context(shop.route_client("w1").websocket(f"http://{API_HOST}"))
        listed = ("service", "ls", "--filter=name=shop_api", "--format={{.Replicas}}")
        grown = f"{API_REPLICAS_MAX}/{API_REPLICAS_MAX}"
        shop.dev.until("more replicas", lambda: grown in shop.covey(*listed, node=manager), WAIT_S)


def backups(shop: Shop, number: int, manager: str) -> None:
    """Beside those of the schedules."""
    shop.covey("backup", "run", DATABASE if number % 2 else "--cluster", node=manager)
    shop.covey("volume", "backup", "shop_reports", "-o", str(shop.folder / "reports.tar"), node=manager)


def trouble(shop: Shop, number: int, manager: str) -> None:
    """A service cannot start until somebody has been told."""
    name = f"broken{number}"
    create = ("service", "create", "--detach", f"--name={name}", "--restart-delay=1s")
    shop.covey(*create, "--constraint=node.hostname==w1", shop.dev.tools, "false", node=manager)
    try:
        shop.dev.until("a notification", lambda: name in str(shop.inbox.got("POST")), WAIT_S)
    finally:
        shop.covey("service", "rm", name, node=manager)


def browse(shop: Shop) -> None:
    """Only the thread that has opened the browser may use it. The last page stays open."""
    for path in _PAGES:
        status = shop.page.goto(path, timeout=WAIT_S * 1000).status
        assert status == 200, f"/{path}: {shop.page.inner_text('body')}"


WORK: dict[str, Callable[[Shop, int, str], None]] = {
    **{each.__name__: each for each in (deploy, update, build, logs, commands, one_offs, docker_commands)},
    **{each.__name__: each for each in (looks, peak, backups, trouble)},
    **{
        f"vanishing {each.__name__}": each
        for each in (vanishing.readers, vanishing.writers, vanishing.runner, vanishing.docker_clients)
    },
}
