"""What runs during the whole soak: a cluster with a stack, its clients, and what watches it.

Each service has its nodes, so that a node has the same tasks at every quiet moment. Faults end processes only on w2,
which has the database, and the manager of m3.
"""

import json
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from covey.client.cluster import ClusterClient
from covey.model.objects import Task
from covey.model.states import TaskState
from devcluster import members, namespaces, nodes, queries
from devcluster.paths import CHECKOUT, OUTSIDE, address_of
from tests.support.clusters import traces
from tests.support.clusters.managers import MANAGERS, SeveralManagers, several_managers
from tests.support.data.backups import PASSWORD
from tests.support.data.database import SERVICE as DATABASE
from tests.support.data.database import Database
from tests.support.images.buildah import private_buildah
from tests.support.monitoring.dashboard import Dashboard, open_browser, run_dashboard
from tests.support.monitoring.receivers import Receivers, receivers
from tests.support.routes.acme_cluster import Ca, fetch, until_all_serve, using_ca
from tests.support.routes.pebble import running
from tests.support.routes.route_clients import Posts, RouteClient, posting
from tests.support.traffic import load_image
from tests.support.traffic.service_under_load import cpu_priority

if TYPE_CHECKING:
    from playwright.sync_api import Page

WAIT_S = 300.0  # for anything, as the machine may be busy
HOST, API_HOST = "shop.soak.test", "api.soak.test"
_METRICS_PORT = 9323
DEAF_PORT = 7777  # in each box; the program behind it reads nothing
LOG_BYTES, LOG_FILES = 256 * 1024, 3
API_REPLICAS_MAX = 2
FAULTY, FAULTY_MANAGER = "w2", MANAGERS[-1]

_CERTIFICATE_S = 600
_PROMETHEUS = "127.0.0.1:9090"
_BOX = (
    f"head -c 20000000 /dev/zero >/big; nc -ll -p {DEAF_PORT} -e sleep 60000 &"
    " trap 'exit 0' TERM; while sleep 1; do seq -s, 2000; done"
)
_TASKS = Counter(
    [
        *(("shop_box", node) for node in (*MANAGERS, "w1", "w2")),
        *(("shop_web", "w1"), ("shop_web", "w2"), ("shop_api", "w1"), (DATABASE, FAULTY), ("client", "m1")),
    ]
)
_SERVICES = {name for name, _ in _TASKS} | {"shop_report", "pg_migrate"}


@dataclass
class Shop:
    """`boxes` has the task of `shop_box` on each node, in which commands run. `builder` has the variables for builds."""

    dev: SeveralManagers
    folder: Path
    database: Database
    ca: Ca
    inbox: Receivers
    dashboard: Dashboard
    page: "Page"
    posts: Posts
    builder: dict[str, str]
    boxes: dict[str, str]

    def covey(self, *arguments: str, node: str = "m1") -> str:
        return self.dev.covey(*arguments, node=node, timeout_s=WAIT_S)

    def write(self, name: str, text: str) -> str:
        return _write(self.folder / name, text)

    def route_client(self, node: str) -> RouteClient:
        return _route_client(self.dev, self.ca, node)

    def until_whole(self) -> None:
        """Wait until the shop's tasks run and no others, and everything answers."""
        dev = self.dev
        dev.until_managers_answer()
        dev.until_none("difference from the shop at rest", lambda: dev.call(self._difference), WAIT_S)
        dev.until_agents_answer()
        dev.until_gateways_answer()
        self.boxes = {task.node: task.id for task in dev.running("shop_box")}

    def remove_other_services(self) -> None:
        """Those that a failed step has left would keep the shop from ever coming to rest."""

        def remove() -> set[str]:
            if others := queries.services(self.dev.paths) - _SERVICES:
                self.covey("service", "rm", *others)
            return others

        self.dev.until_none("other services", remove, WAIT_S)

    @contextmanager
    def quiet(self) -> Iterator[list[Task]]:
        """Tidy up as an operator would, and yield all tasks of the store while only the steady requests go on."""
        self.covey("service", "suspend", "shop_report")
        self.until_whole()
        self.covey("image", "prune", "--all", "--force")
        yield self.dev.call(lambda client: client.tasks())
        self.covey("service", "resume", "shop_report")

    def check(self) -> None:
        """No committed row is missing, the route answers, and Prometheus reaches every process."""
        dev, answered = self.dev, len(self.posts.answered)
        self.database.check()
        dev.until("more requests to be answered", lambda: len(self.posts.answered) > answered, WAIT_S)
        processes = 4 * len(dev.config.nodes) + len(MANAGERS)
        up = "sum(max_over_time(covey_process_up[1m]))"
        dev.until("Prometheus to see all processes", lambda: self._query(up) == [processes], WAIT_S)

    def _query(self, expression: str) -> list[float]:
        found = json.loads(fetch(self.dev, "-d", f"query={expression}", f"http://{_PROMETHEUS}/api/v1/query"))
        return [float(each["value"][1]) for each in found["data"]["result"]]

    async def _difference(self, client: ClusterClient) -> list[object]:
        names = {each.service.id: each.service.name for each in await client.services()}
        hosts = {each.id: each.description.hostname for each in await client.nodes()}
        tasks = [each for each in await client.tasks() if not each.status.state.terminal]
        places = Counter((names.get(each.service_id), hosts.get(each.node_id)) for each in tasks)
        containers = traces.all_containers(self.dev.paths, self.dev.config.nodes)
        return [
            *(set(names.values()) ^ _SERVICES),
            *((places - _TASKS) + (_TASKS - places)),
            *(each.id for each in tasks if not each.status.state == each.desired_state == TaskState.RUNNING),
            *({each.id for each in tasks} ^ containers.keys()),
        ]


@contextmanager
def open_shop(folder: Path) -> Iterator[Shop]:
    """Start it all, and remove it afterwards."""
    with ExitStack() as stack:
        patch = stack.enter_context(pytest.MonkeyPatch.context())
        usual = nodes.settings
        patch.setattr(nodes, "settings", lambda *where: usual(*where) | {"metrics-address": "0.0.0.0"})
        patch.setenv("PYTHONPATH", str(Path(__file__).with_name("planted")))
        dev = stack.enter_context(several_managers("soak", managers=len(MANAGERS), workers=2))
        patch.delenv("PYTHONPATH")
        stack.enter_context(cpu_priority(dev.paths))
        outside = partial(namespaces.command, dev.paths.netns(OUTSIDE))
        inbox = stack.enter_context(receivers(folder, address_of(OUTSIDE), outside))
        _configure(dev, folder, inbox)
        ca = stack.enter_context(using_ca(dev, folder, _CERTIFICATE_S))
        ca.point(HOST, address_of("m1"))
        database = _start_database(dev, folder)
        _deploy(dev, folder)
        until_all_serve(dev, HOST, ca.root)
        stack.enter_context(running(outside(_prometheus(dev, folder)), folder / "prometheus.log"))
        dashboard = stack.enter_context(run_dashboard(dev.paths.socket("m1")))
        page = stack.enter_context(open_browser(dashboard.url))
        clients = [_route_client(dev, ca, node) for node in ("m1", "w1")]
        posts = stack.enter_context(posting(clients, f"https://{HOST}", pause_s=0.25))
        builder = private_buildah(folder / "builder")
        shop = Shop(dev, folder, database, ca, inbox, dashboard, page, posts, builder, {})
        shop.until_whole()
        yield shop


def _write(file: Path, text: str) -> str:
    file.parent.mkdir(exist_ok=True)
    file.write_text(text)
    return str(file)


def _route_client(dev: SeveralManagers, ca: Ca, node: str) -> RouteClient:
    return RouteClient(dev.paths.netns(OUTSIDE), address_of(node), ca.root)


def _configure(dev: SeveralManagers, folder: Path, inbox: Receivers) -> None:
    """Only settings that operators have. Autolock restarts each manager once."""

    def managers() -> set[int]:
        return {pid for node in MANAGERS for pid in members.processes_of_module(dev.paths, node, "manager")}

    secrets = {
        "alerts": f"{inbox.hook}\n{inbox.mail}\nheartbeat={inbox.heartbeat}\n",
        "backups": f"RESTIC_REPOSITORY={folder}/destination\nRESTIC_PASSWORD={PASSWORD}\n",
        "api-key": "0",
    }
    dev.covey("cluster", "update", "--dispatcher-heartbeat=3s", "--tunnel-rotation=2m", "--cert-expiry=1h")
    for name, text in secrets.items():
        dev.covey("secret", "create", name, _write(folder / name, text))
    dev.covey("backup", "destination", "backups", timeout_s=WAIT_S)
    dev.covey(
        "cluster", "update", "--notify=alerts", "--notify-after=10s", "--backup=*/10 * * * * keep-last=2"
    )
    before = managers()
    dev.covey("cluster", "update", "--autolock", timeout_s=WAIT_S)
    dev.until_none("managers from before autolock", lambda: before & managers(), WAIT_S)
    dev.until_managers_answer()
    dev.until_agents_answer()


def _start_database(dev: SeveralManagers, folder: Path) -> Database:
    others = [node for node in dev.config.nodes if node not in ("m1", FAULTY)]  # m1 has the database's client
    for node in others:
        dev.covey("node", "update", "--availability=pause", node)
    database = Database(dev, folder)
    database.begin()
    dev.covey("service", "rm", "crowd")
    for node in others:
        dev.covey("node", "update", "--availability=active", node)
    dump = ("--backup=*/2 * * * * keep-last=2", "--backup-command=pg_dumpall -U postgres")
    dev.covey("service", "update", "--detach", *dump, DATABASE)
    return database


def _deploy(dev: SeveralManagers, folder: Path) -> None:
    image = f"{load_image.push(dev.paths)}:1"
    logs = {"logging": {"options": {"max-size": str(LOG_BYTES), "max-file": str(LOG_FILES)}}}
    quick = {"update_config": {"monitor": "500ms"}, "restart_policy": {"delay": "1s"}}
    on_w1 = {"placement": {"constraints": ["node.hostname==w1"]}}
    services = {
        "web": {
            "image": image,
            "x-route": f"{HOST}=80",
            "secrets": ["api-key"],
            "healthcheck": {
                "test": "wget -qO /dev/null 127.0.0.1",
                "start_period": "1m",
                "start_interval": "500ms",
            },
            "deploy": {"mode": "global", "placement": {"constraints": ["node.role==worker"]}, **quick},
        },
        "api": {
            "image": image,
            "x-route": f"http://{API_HOST}=80",
            "x-autoscale": f"min=1,max={API_REPLICAS_MAX},connections=10,window=10s,warmup=2s",
            "deploy": {**on_w1, **quick},
        },
        "box": {
            "image": dev.tools,
            "command": ["sh", "-c", _BOX],
            "networks": ["default", "private"],
            "deploy": {"mode": "global", **quick},
        },
        "report": {
            "image": dev.tools,
            "command": ["sh", "-c", "date >/reports/last; wget -qO- web"],
            "volumes": ["reports:/reports"],
            "x-schedule": "*/15 * * * * *",
            "deploy": {"mode": "replicated-job", **on_w1},
        },
    }
    stack = {
        "services": {name: each | logs for name, each in services.items()},
        "networks": {"private": {"driver_opts": {"encrypted": ""}}},
        "volumes": {"reports": None},
        "secrets": {"api-key": {"external": True}},
    }
    dev.covey(
        "stack", "deploy", "-c", _write(folder / "shop.yml", json.dumps(stack)), "shop", timeout_s=WAIT_S
    )


def _prometheus(dev: SeveralManagers, folder: Path) -> list[str]:
    """The command of a Prometheus that scrapes all nodes, and evaluates the alerts of `deploy/monitoring`."""
    targets = [f"{address_of(node)}:{_METRICS_PORT}" for node in dev.config.nodes]
    config = {
        "global": {"scrape_interval": "10s"},
        "rule_files": [str(CHECKOUT / "deploy/monitoring/rules.yml")],
        "scrape_configs": [{"job_name": "covey", "static_configs": [{"targets": targets}]}],
    }
    return [
        "prometheus",
        f"--config.file={_write(folder / 'prometheus.yml', json.dumps(config))}",
        f"--storage.tsdb.path={folder}/prometheus",
        f"--web.listen-address={_PROMETHEUS}",
    ]
