"""A service under load on a dev cluster, and everything that is done to services under load."""

import time
from collections.abc import Callable, Sequence, Set
from functools import partial
from pathlib import Path

from covey.errors import FailedPrecondition, Unavailable
from devcluster.paths import OUTSIDE, address_of
from devcluster.queries import TaskLine
from tests.support import load_image
from tests.support.dev_cluster import DevCluster
from tests.support.load import Load
from tests.support.load_generator import Settings

PORT = 8088
DRAINED = "w2"  # so nobody asks from a container there: it would have to go
_TIMEOUT_S = 240.0
_HEALTH = (
    "--health-cmd", "wget -q -O /dev/null http://127.0.0.1/", "--health-interval", "2s",
    "--health-start-period", "20s", "--health-start-interval", "200ms",
)  # fmt: skip


class ServiceUnderLoad:
    """The service `web` (`load/web`), published and on a network, and `client` on every node."""

    def __init__(self, dev: DevCluster, replicas: int = 10) -> None:
        self.dev = dev
        self.replicas = replicas
        self.image = load_image.push(dev.paths)

    def begin(self, *options: str) -> None:
        """Create the services, `web` with some more options; wait until all answer on every node's port."""
        covey = self.covey
        covey("network", "create", "net1")
        covey(
            "service", "create", "--name", "web", "--replicas", str(self.replicas), "--network", "net1",
            "--publish", f"{PORT}:80", *_HEALTH, "--update-parallelism", "2", "--update-monitor", "1s",
            "--rollback-monitor", "1s", "--rollback-parallelism", "2", *options, f"{self.image}:1",
        )  # fmt: skip
        covey(
            "service", "create", "--name", "client", "--mode", "global", "--network", "net1", self.dev.tools
        )
        self.answer()

    def lose_nothing(self, load: Load, but: tuple[str, str] = ("", "")) -> None:
        """Fail if a request of a finished load was lost. `but` is the source and the step of allowed failures."""
        print(f"\n{load.table()}")
        lost = [(source, each) for source, each in load.failures() if (source, each.doing) != but]
        logs = (self.dev.paths.log(node).read_text().splitlines() for node in self.dev.config.nodes)
        timeouts = [line for log in logs for line in log if "stopped, but some node may still" in line]
        assert not lost, "\n".join((f"{len(lost)} requests were lost: {lost[:10]}", *timeouts[-10:]))

    def answer(self) -> None:
        """Wait until every node's port does."""
        for node in self.dev.config.nodes:
            self.dev.until(f"the port of {node}", partial(self.dev.answers, node, PORT))

    def roll(self, order: str, meanwhile: Callable[[], object]) -> None:
        """Replace all tasks by an update; see `replace_tasks`."""
        fresh = ("--env-add", f"AT={time.monotonic_ns()}", "--update-order", order)
        self.replace_tasks(("service", "update", "--detach", *fresh, "web"), meanwhile)

    def replace_tasks(self, command: Sequence[str], meanwhile: Callable[[], object]) -> None:
        """Have a command replace all tasks, and something happen when some have been; wait for the last old one."""
        old = {task.id for task in self.dev.running("web")}
        self.covey(*command)
        self.dev.until("the first of the new tasks", lambda: self.news(old))
        meanwhile()
        self.dev.until(
            "all tasks to be new ones, and no others",
            lambda: len(self.news(old)) == self.replicas and self.standing() == self.news(old),
            _TIMEOUT_S,
        )

    def news(self, old: Set[str]) -> set[str]:
        """The running tasks that are not among the old ones; none while no manager says."""
        return {id for id in self.ids(lambda task: task.runs) if id not in old}

    def covey(self, *arguments: str) -> str:
        return self.dev.covey(*arguments, timeout_s=_TIMEOUT_S)

    def load(self, pause_ms: int, connections: int = 50) -> Load:
        """Half from outside, by the port of every node; half from containers, by the name and its tasks' names."""
        asked = [node for node in self.dev.config.nodes if node != DRAINED]
        ports = [f"{address_of(node)}:{PORT}" for node in self.dev.config.nodes]
        half, each = connections // 2, connections // 2 // len(asked)
        outside = Settings(ports, connections - each * len(asked), pause_ms=pause_ms)
        assert outside.connections >= half
        inside = Settings(["web:80", "tasks.web:80"], each, pause_ms=pause_ms)
        clients = {f"a container on {node}": (self.client(node), inside) for node in asked}
        return Load({"outside": (self.dev.paths.netns(OUTSIDE), outside), **clients})

    def client(self, node: str) -> Path:
        """The network namespace of the client on a node."""
        (task,) = [each for each in self.dev.running("client") if each.node == node]
        return self.dev.paths.run(node) / "netns" / task.id

    # --- what is done ---

    @property
    def changes(self) -> dict[str, Callable[[], object]]:
        """Everything that stops tasks and starts others, by name; each waits until all is as it is to be."""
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
        """Take a node's tasks from it and wait until others have taken over; then let it have tasks again."""
        dev = self.dev
        if not dev.spread("web")[DRAINED]:
            self.covey("service", "restart", "web")
        assert dev.spread("web")[DRAINED], f"{DRAINED} has tasks to be drained"
        self.covey("node", "update", "--availability", "drain", DRAINED)
        dev.until(
            "other nodes to take over",
            lambda: len(dev.running("web")) == self.replicas and not self.standing(DRAINED),
            _TIMEOUT_S,
        )
        self.covey("node", "update", "--availability", "active", DRAINED)

    def standing(self, node: str = "") -> set[str]:
        """The tasks that have not ended, on a node or on all."""
        return self.ids(lambda task: (not node or task.node == node) and not task.state.terminal)

    def ids(self, such: Callable[[TaskLine], bool]) -> set[str]:
        """The tasks of `web` that are such; none while no manager says."""
        try:
            return {task.id for task in self.dev.tasks("web") if such(task)}
        except (Unavailable, FailedPrecondition):
            return set()
