"""A service under load on a dev cluster, and the changes that are made to it meanwhile."""

import time
from collections.abc import Callable, Iterator, Sequence, Set
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from pathlib import Path

from covey.errors import FailedPrecondition, Unavailable
from devcluster import cgroups
from devcluster.paths import OUTSIDE, ClusterPaths, address_of
from devcluster.queries import TaskLine
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.runs import campaign
from tests.support.traffic import load_image
from tests.support.traffic.load import Load
from tests.support.traffic.load_generator import Failure, Settings

PORT = 8088
DRAINED = "w2"  # no client runs there, as the drain would stop it
_TIMEOUT_S = 240.0
_HEALTH = (
    "--health-cmd", "wget -q -O /dev/null http://127.0.0.1/", "--health-interval", "10s",
    "--health-start-period", "20s", "--health-start-interval", "200ms",
)  # fmt: skip
_STALE_ADDRESSES_MAX = 2


def cpu_priority(paths: ClusterPaths) -> AbstractContextManager[None]:
    """Give the cluster ten times its CPU weight.

    No request is lost only if each node confirms a change within `withdrawal_wait_ms`. All nodes are in one cgroup,
    which would otherwise get no more CPU than one process of another test.
    """
    assert not campaign.is_side_by_side, "this would starve other tests: add `@pytest.mark.alone`"
    return cpu_weight(paths.cluster_cgroup, 10)


@contextmanager
def cpu_weight(group: str, factor: int) -> Iterator[None]:
    """Multiply the CPU weight of a cgroup while the block lasts."""
    folders = [tree.root / group for tree in cgroups.cgroup_trees()]
    files = [folder / name for folder in folders for name in ("cpu.shares", "cpu.weight")]
    weights = {file: int(file.read_text()) for file in files if file.exists()}
    for file, weight in weights.items():
        file.write_text(str(factor * weight))
    try:
        yield
    finally:
        for file, weight in weights.items():
            file.write_text(str(weight))


class ServiceUnderLoad:
    """The service `web` (`load/web`), published and on a network, and `client` on every node."""

    def __init__(self, dev: DevCluster, replicas: int = 10) -> None:
        self.dev = dev
        self.replicas = replicas
        self.image = load_image.push(dev.paths)

    def begin(self, *options: str) -> None:
        """Create the services, `web` with some more options; wait until every node's port answers."""
        self.covey("network", "create", "net1")
        self.dev.create(
            "web", "--replicas", str(self.replicas), "--network", "net1", "--publish", f"{PORT}:80", *_HEALTH,
            "--update-parallelism", "2", "--update-monitor", "1s", "--rollback-monitor", "1s",
            "--rollback-parallelism", "2", *options, f"{self.image}:1",
        )  # fmt: skip
        self.dev.create("client", "--mode", "global", "--network", "net1", self.dev.tools)
        self.until_ports_answer()

    def lose_nothing(self, load: Load, but: Callable[[str, Failure], bool] = lambda *_: False) -> None:
        """Fail if a request of a finished load was lost. `but` gets each failure with its source, and may allow it.

        A client that is held up between resolving `tasks.NAME` and connecting may find the task gone. That is a
        documented limit, and rare. A few such failures pass; if DNS were updated too late, there would be many.
        """
        print(f"\n{load.table()}")
        lost = [(source, each) for source, each in load.failures() if not but(source, each)]
        if len(lost) <= _STALE_ADDRESSES_MAX and all(each.stale_address for _, each in lost):
            return
        logs = (self.dev.paths.log(node).read_text().splitlines() for node in self.dev.config.nodes)
        timeouts = [line for log in logs for line in log if "stopped, but some node may still" in line]
        assert not lost, "\n".join((f"{len(lost)} requests were lost: {lost[:10]}", *timeouts[-10:]))

    def until_ports_answer(self) -> None:
        for node in self.dev.config.nodes:
            self.dev.until(f"the port of {node}", partial(self.dev.answers, node, PORT))

    def roll(self, order: str, meanwhile: Callable[[], object]) -> None:
        """Replace all tasks by an update; see `replace_tasks`."""
        fresh = ("--env-add", f"AT={time.monotonic_ns()}", "--update-order", order)
        self.replace_tasks(("service", "update", "--detach", *fresh, "web"), meanwhile)

    def replace_tasks(self, command: Sequence[str], meanwhile: Callable[[], object]) -> None:
        """Run a command that replaces all tasks, call `meanwhile` after the first, and wait for the last."""
        old = {task.id for task in self.dev.running("web")}
        self.covey(*command)
        self.dev.until("the first of the new tasks", lambda: self.new_tasks(old))
        meanwhile()
        self.dev.until(
            "all tasks to be new ones, and no others",
            lambda: len(self.new_tasks(old)) == self.replicas and self.unfinished() == self.new_tasks(old),
            _TIMEOUT_S,
        )

    def new_tasks(self, old: Set[str]) -> set[str]:
        """The running tasks that are not among the old ones; none while no manager answers."""
        return {id for id in self.ids(lambda task: task.runs) if id not in old}

    def covey(self, *arguments: str) -> str:
        return self.dev.covey(*arguments, timeout_s=_TIMEOUT_S)

    @contextmanager
    def load(self, pause_ms: int, connections: int = 50) -> Iterator[Load]:
        """Half from outside, by the port of every node; half from containers, by the name and its tasks' names."""
        asked = [node for node in self.dev.config.nodes if node != DRAINED]
        ports = [f"{address_of(node)}:{PORT}" for node in self.dev.config.nodes]
        half, each = connections // 2, connections // 2 // len(asked)
        outside = Settings(ports, connections - each * len(asked), pause_ms=pause_ms)
        assert outside.connections >= half
        inside = Settings(["web:80", "tasks.web:80"], each, pause_ms=pause_ms)
        clients = {f"a container on {node}": (self.client(node), inside) for node in asked}
        sources = {"outside": (self.dev.paths.netns(OUTSIDE), outside), **clients}
        with cpu_priority(self.dev.paths), Load(sources) as load:
            yield load

    def client(self, node: str) -> Path:
        """The network namespace of the client on a node."""
        (task,) = [each for each in self.dev.running("client") if each.node == node]
        return self.dev.paths.run(node) / "netns" / task.id

    @property
    def changes(self) -> dict[str, Callable[[], object]]:
        """Everything that stops tasks and starts others, by name; each waits until the service has converged."""
        update = partial(self.covey, "service", "update")
        stop_first = ("--update-order", "stop-first", "--update-parallelism", "2")
        some = self.replicas // 2
        start_first = ("--update-order", "start-first", "--update-parallelism", str(some))
        return {
            "update, stop first": partial(update, *stop_first, "--image", f"{self.image}:2", "web"),
            "rollback": partial(self.covey, "service", "rollback", "web"),
            "update, start first, half at a time": partial(
                update, *start_first, "--env-add", f"AT={time.monotonic_ns()}", "web"
            ),
            "scale to half": partial(self.covey, "service", "scale", f"web={some}"),
            "scale to all": partial(self.covey, "service", "scale", f"web={self.replicas}"),
            "drain of a node": self.drain,
            "restart": partial(self.covey, "service", "restart", "web"),
        }

    def drain(self) -> None:
        """Drain a node, wait until others run its tasks, and make it active again."""
        dev = self.dev
        if not dev.spread("web")[DRAINED]:
            self.covey("service", "restart", "web")
        assert dev.spread("web")[DRAINED], f"{DRAINED} has tasks to be drained"
        self.covey("node", "update", "--availability", "drain", DRAINED)
        dev.until(
            "other nodes to take over",
            lambda: len(dev.running("web")) == self.replicas and not self.unfinished(DRAINED),
            _TIMEOUT_S,
        )
        self.covey("node", "update", "--availability", "active", DRAINED)

    def unfinished(self, node: str = "") -> set[str]:
        """The tasks that have not ended, on a node or on all."""
        return self.ids(lambda task: (not node or task.node == node) and not task.state.terminal)

    def ids(self, matches: Callable[[TaskLine], bool]) -> set[str]:
        """The tasks of `web` that match; none while no manager answers."""
        try:
            return {task.id for task in self.dev.tasks("web") if matches(task)}
        except (Unavailable, FailedPrecondition):
            return set()
