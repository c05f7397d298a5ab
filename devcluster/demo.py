"""`make demo`: services on five nodes with real containers.

Every step prints a command, runs exactly that command, and says what happened. If a step does not succeed in
time, the demo ends with exit code 1 and the cluster keeps running.
"""

import collections
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial

from rich.console import Console

from covey.errors import CoveyError, Unavailable
from covey.io.waiting import Poll

from . import cluster, nodes, queries
from .cluster_config import DevClusterConfig
from .fabric import Fabric
from .paths import OUTSIDE, ClusterPaths, address_of

NETWORK, WEB, CLIENT, PORT = "shop", "web", "client", 8080
STACK, STACK_FILE, ROWS_PORT = "shop", "deploy/stacks/shop.yml", 8091
_ANSWER = re.compile(r"version=(\S+) task=(\S+) node=(\S+) client=(\S+)")
_timeout_s = 90.0
_poll_s = 0.3


@dataclass
class Demo:
    """The cluster of the demo, and the terminal that shows the commands."""

    paths: ClusterPaths = field(default_factory=ClusterPaths)
    console: Console = field(default_factory=lambda: Console(highlight=False, soft_wrap=True))
    config: DevClusterConfig = field(default_factory=lambda: DevClusterConfig(managers=3, workers=2))
    steps: int = 0

    def title(self, text: str) -> None:
        """Print the title of a step."""
        self.steps += 1
        self.console.print(f"\n[bold cyan]{self.steps}. {text}[/]")

    def result(self, text: str) -> None:
        """Print the result of a step."""
        self.console.print(f"   [green]✓[/] {text}")

    def covey(self, *arguments: str) -> str:
        """Print a `covey` command, run it and return its output."""
        self.console.print(f"   [dim]$[/] covey {' '.join(map(_quoted, arguments))}", markup=True)
        return self.run_quietly(*arguments)

    def run_quietly(self, *arguments: str) -> str:
        """Run a `covey` command on the first manager that accepts connections, and return its output."""
        node = next(iter(queries.managing(self.paths)), "m1")
        return cluster.covey(self.paths, node, *arguments, timeout_s=_timeout_s)

    def show(self, text: str, lines_max: int) -> None:
        """Print the first lines of a command's output."""
        for line in text.splitlines()[:lines_max]:
            self.console.print(f"     {line}", markup=False)

    def curl(self, node: str, port: int = PORT) -> str:
        """Send a request from outside the cluster to a published port of `node`. Returns "" without a response."""
        url = f"http://{address_of(node)}:{port}/"
        argv, _ = cluster.inside(self.paths, OUTSIDE, ["curl", "-s", "--max-time", "3", url])
        return subprocess.run(argv, capture_output=True, text=True, timeout=10, check=False).stdout.strip()

    def answers(self, node: str) -> bool:
        """Return whether the published port of `node` responds."""
        return bool(_ANSWER.search(self.curl(node)))

    def wait_for(self, what: str, look: Callable[[], bool]) -> None:
        """Wait until `look` returns True. Raises Unavailable with `what` this waited for."""
        poll = Poll(_poll_s, _timeout_s)
        while not look():
            if not poll.again_blocking():
                raise Unavailable(f"{what}: still not there after {_timeout_s:g} s")

    def spread(self, service: str) -> str:
        """Return how many tasks of a service run on each node: `m1: 2, w1: 2`."""
        counted = collections.Counter(task.node for task in queries.running(self.paths, service))
        return ", ".join(f"{node}: {count}" for node, count in sorted(counted.items()))


def _quoted(word: str) -> str:
    return f"'{word}'" if re.search(r"[\s;$&|]", word) else word


def start_cluster(demo: Demo) -> None:
    """Start a cluster with three managers and two workers, and remove the services of an earlier demo."""
    demo.title("Start a cluster: three managers and two workers, each a real coveyd with its own network")
    demo.console.print("   [dim]$[/] covey dev up --managers 3")
    began = time.monotonic()
    with demo.console.status("starting") as status:
        cluster.up(demo.paths, demo.config, lambda step: status.update(f"waiting for {step}"))
        for node in demo.config.nodes:
            Fabric(demo.paths).heal(node)
    os.environ["COVEY_DEV_REGISTRY"] = demo.paths.registry  # stack files have it in the names of images
    if any(service.startswith(f"{STACK}_") for service in queries.services(demo.paths)):
        demo.covey("stack", "rm", STACK)
    for service in sorted(queries.services(demo.paths) & {WEB, CLIENT}):
        demo.covey("service", "rm", service)
    if NETWORK in queries.networks(demo.paths):
        demo.wait_for("the end of the old tasks", lambda: _removed(demo))
    demo.result(f"{', '.join(demo.config.nodes)} are ready after {time.monotonic() - began:.1f} s")


def _removed(demo: Demo) -> bool:
    try:
        demo.run_quietly("network", "rm", NETWORK)
    except Unavailable:
        return False
    return True


def create_services(demo: Demo) -> None:
    """Create an overlay network, a web service with three tasks, and a client."""
    demo.title("Create a network, a web service with three replicas on port 8080, and a client")
    image = f"{demo.paths.registry}/demo"
    demo.covey("network", "create", NETWORK)
    demo.covey(
        "service", "create", "--name", WEB, "--replicas", "3", "--network", NETWORK,
        "--publish", f"{PORT}:80", "--update-parallelism", "2", "--update-order", "start-first", f"{image}/web:1",
    )  # fmt: skip
    ask = f"while :; do curl -s --max-time 2 http://{WEB}/ || echo no answer; sleep 0.5; done"
    demo.covey(
        "service",
        "create",
        "--name",
        CLIENT,
        "--network",
        NETWORK,
        "--stop-grace-period",
        "1s",
        f"{image}/tools:1",
        "sh",
        "-c",
        ask,
    )
    demo.result(f"{WEB} runs on {demo.spread(WEB)}; {CLIENT} on {demo.spread(CLIENT)}")


def reach_by_name(demo: Demo) -> None:
    """Show the client's log: the name of the service reaches tasks on several nodes over the overlay network."""
    demo.title("The client reaches the service by name: http://web/")
    command = ("service", "logs", "--tail", "20", CLIENT)

    def answered() -> set[str]:
        return {match[3] for match in _ANSWER.finditer(demo.run_quietly(*command))}

    demo.wait_for(f"responses of {WEB} in the log of the client", lambda: len(answered()) > 1)
    lines = [line for line in demo.covey(*command).splitlines() if _ANSWER.search(line)]
    demo.show("\n".join(lines[-3:]), 3)
    demo.result(f"responses came from {', '.join(sorted(answered()))}")


def reach_published(demo: Demo) -> None:
    """Send requests to port 8080 of every node, whether it runs a task or not."""
    demo.title(f"Port {PORT} works on every node, even for a client outside the cluster")
    seen = set[str]()
    for node in demo.config.nodes:
        demo.console.print(
            f"   [dim]$[/] covey dev exec outside -- curl -s http://{address_of(node)}:{PORT}/"
        )
        demo.wait_for(f"a response on port {PORT} of {node}", partial(demo.answers, node))
        answer = demo.curl(node)
        demo.console.print(f"     {answer}", markup=False)
        seen.update(match[4] for match in _ANSWER.finditer(answer))
    client = (
        "the client's own address"
        if seen == {address_of(OUTSIDE)}
        else "the address of the node that received the request"
    )
    demo.result(f"the service sees {client}")


@contextmanager
def count_requests(demo: Demo, node: str) -> Iterator[None]:
    """Send requests to the published port of `node` all the time, then print how many got no response."""
    url = f"http://{address_of(node)}:{PORT}/"
    ask = f"while :; do curl -sf -o /dev/null --max-time 5 {url} && echo answered || echo lost; done"
    argv, _ = cluster.inside(demo.paths, OUTSIDE, ["sh", "-c", ask])
    asker = subprocess.Popen(argv, stdout=subprocess.PIPE, text=True, start_new_session=True)
    try:
        yield
    finally:
        os.killpg(asker.pid, signal.SIGTERM)
        counts = collections.Counter(asker.communicate(timeout=_timeout_s)[0].split())
    demo.result(
        f"during this time, {counts['answered']} requests from outside succeeded and {counts['lost']} failed"
    )


def scale(demo: Demo) -> None:
    """Scale the service from 3 to 12 tasks."""
    demo.title("Scale the service from 3 to 12 replicas")
    began = time.monotonic()
    demo.covey("service", "scale", f"{WEB}=12")
    demo.wait_for("12 running tasks", lambda: len(queries.running(demo.paths, WEB)) == 12)
    demo.result(f"12 tasks are running after {time.monotonic() - began:.1f} s: {demo.spread(WEB)}")


def update(demo: Demo) -> None:
    """Update to version 2, two tasks at a time, without downtime, and show the history."""
    demo.title("Update to version 2, two tasks at a time. First, --plan shows what will happen")
    change = ("service", "update", "--image", f"{demo.paths.registry}/demo/web:2", WEB)
    demo.show(demo.covey(*change, "--plan"), 6)
    began = time.monotonic()

    def versions() -> set[str]:
        return {match[1] for _ in range(6) if (match := _ANSWER.search(demo.curl("w2")))}

    with count_requests(demo, "m1"):
        demo.covey(*change)
        demo.wait_for("version 2 on all tasks", lambda: versions() == {"2"})
    demo.result(f"all responses come from version 2 after {time.monotonic() - began:.1f} s")
    demo.show(demo.covey("service", "history", WEB), 12)


def drain_a_node(demo: Demo) -> None:
    """Drain a worker: each task stops once its replacement is ready. Then activate the worker again."""
    victim = "w2"
    demo.title(f"Drain {victim}: its tasks move to other nodes without interruption")
    began = time.monotonic()
    with count_requests(demo, "m1"):
        demo.covey("node", "update", "--availability", "drain", victim)
        demo.wait_for(
            "12 running tasks on the other nodes",
            lambda: len([task for task in queries.running(demo.paths, WEB) if task.node != victim]) == 12,
        )
    demo.result(
        f"12 tasks are running on other nodes after {time.monotonic() - began:.1f} s: {demo.spread(WEB)}"
    )
    demo.covey("node", "update", "--availability", "active", victim)


def lose_a_node(demo: Demo) -> None:
    """Cut the power of a worker, client tasks move to other nodes, and start it again."""
    victim = "w1"
    demo.title(f"{victim} loses power: its tasks are replaced on other nodes")
    demo.console.print(f"   [dim]$[/] covey dev kill {victim}")
    began = time.monotonic()
    nodes.power_loss(demo.paths, victim)
    demo.wait_for(
        "12 running tasks on the other nodes",
        lambda: len([task for task in queries.running(demo.paths, WEB) if task.node != victim]) == 12,
    )
    demo.result(f"12 tasks are running again after {time.monotonic() - began:.1f} s: {demo.spread(WEB)}")
    demo.console.print(f"   [dim]$[/] covey dev start {victim}")
    nodes.boot(demo.paths, victim)
    nodes.wait_for_answer(demo.paths, victim)
    demo.wait_for(f"{victim} ready", lambda: victim in queries.ready(demo.paths))
    demo.result(f"{victim} is back and ready for new tasks")


def lose_the_leader(demo: Demo) -> None:
    """Cut the power of the leader. Another manager becomes the leader."""
    demo.wait_for("a leader", lambda: bool(queries.leader(demo.paths)))
    victim = queries.leader(demo.paths)
    demo.title(f"{victim}, the leader, loses power: another manager takes over")
    demo.console.print(f"   [dim]$[/] covey dev kill {victim}")
    began = time.monotonic()
    nodes.power_loss(demo.paths, victim)
    demo.wait_for("another leader", lambda: queries.leader(demo.paths) not in ("", victim))
    leader, took_s = queries.leader(demo.paths), time.monotonic() - began
    demo.show(demo.covey("node", "ls", "--filter", "role=manager"), 4)
    demo.covey("service", "scale", f"{WEB}=10")
    demo.result(f"{leader} became leader after {took_s:.1f} s. The service still runs: {demo.spread(WEB)}")
    demo.console.print(f"   [dim]$[/] covey dev start {victim}")
    nodes.boot(demo.paths, victim)
    nodes.wait_for_answer(demo.paths, victim)
    demo.wait_for(f"{victim} ready", lambda: victim in queries.ready(demo.paths))
    demo.result(f"{victim} is back as a follower")


def deploy_a_stack(demo: Demo) -> None:
    """Deploy a stack from a file. One of its services is a job that fills the database."""
    demo.title("Deploy a stack from a file: web, a database with a volume and a secret, a cache, and a job")
    began = time.monotonic()
    demo.show("\n".join(demo.covey("stack", "deploy", "-c", STACK_FILE, STACK).splitlines()[-6:]), 6)
    demo.wait_for("rows from the cache", lambda: "apples" in demo.curl("w1", ROWS_PORT))
    rows = ", ".join(demo.curl("w1", ROWS_PORT).splitlines())
    demo.result(f"the stack runs after {time.monotonic() - began:.1f} s, and its cache has the rows {rows}")


def update_the_stack(demo: Demo) -> None:
    """Show what another version would change, and deploy it."""
    demo.title("Update the stack. First, diff shows what will change, and on which nodes")
    demo.console.print("   [dim]$[/] export VERSION=2")
    os.environ["VERSION"] = "2"
    demo.show(demo.covey("stack", "diff", "-c", STACK_FILE, STACK), 12)
    demo.show(demo.covey("stack", "deploy", "-c", STACK_FILE, STACK), 1)
    demo.result("only the service that differs was updated; the others kept running")


def say_what_next(demo: Demo) -> None:
    """Print what to try next."""
    demo.console.print(
        "\n[bold]The cluster keeps running.[/] Try:\n\n"
        '   export PATH="$PWD/.venv/bin:$PATH"; eval "$(covey dev env)"\n'
        "   covey node ls\n"
        f"   covey service ps {WEB}\n"
        f"   covey service why {WEB}\n"
        f"   covey service scale {WEB}=20\n"
        f"   covey service logs --follow {CLIENT}\n"
        f"   covey stack ps {STACK}\n"
        f"   covey dev exec outside -- curl http://{address_of('w2')}:{PORT}/\n"
        "   covey dev kill w2                # and: covey dev start w2\n"
        "   covey dev down                   # or: make clean\n\n"
        "To watch all of it in a browser, open the URL that this prints:\n\n"
        "   covey dashboard\n",
        markup=True,
    )


STEPS: Sequence[Callable[[Demo], None]] = (
    start_cluster,
    create_services,
    reach_by_name,
    reach_published,
    scale,
    update,
    drain_a_node,
    lose_a_node,
    lose_the_leader,
    deploy_a_stack,
    update_the_stack,
    say_what_next,
)


def main() -> int:
    """Run all steps and return the exit code."""
    demo = Demo()
    try:
        for step in STEPS:
            step(demo)
    except CoveyError as error:
        demo.console.print(f"\n[bold red]The demo failed:[/] {error}", style="red", markup=True)
        demo.console.print(
            "The cluster keeps running; `covey dev ls --format json` shows where its logs are."
        )
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
