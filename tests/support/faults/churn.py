"""Random changes to a cluster's services and networks, and random faults, from a seed."""

import os
import signal
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from random import Random

from covey.errors import CoveyError
from devcluster import cgroups, members, nodes, queries
from devcluster.fabric import Fabric
from tests.support.clusters import traces
from tests.support.clusters.dev_cluster import DevCluster

BASE = ("base1", "base2")  # networks that stay
TEMPORARY = ("pass1", "pass2", "pass3")  # networks that come and go
CLIENT = "client"  # on each node, on the networks that stay
SERVICES = tuple(f"churn{number}" for number in range(7))
PORTS = {name: 8300 + number for number, name in enumerate(SERVICES)}
_QUICK = (
    "--stop-grace-period", "2s", "--drain-time", "1s", "--restart-delay", "300ms", "--update-monitor", "500ms",
    "--rollback-monitor", "500ms", "--update-parallelism", "2",
)  # fmt: skip
_AT_FIRST = 4
_MESH = ("preserve", "masquerade", "local")


class Churn:
    """Takes random steps. A change that is refused, or that no manager answers, is only printed."""

    def __init__(self, dev: DevCluster, seed: int) -> None:
        self.dev = dev
        self.rng = Random(seed)
        self.steps = 0
        self._began = time.monotonic()
        self._actions: dict[str, tuple[int, Callable[[], str]]] = {
            "create": (6, self.create),
            "remove": (3, self.remove),
            "scale": (6, self.scale),
            "update": (5, self.update),
            "networks": (2, self.change_networks),
            "roll back": (1, self.roll_back),
            "create network": (3, self.create_network),
            "remove network": (3, self.remove_network),
            "availability": (2, self.drain_or_activate),
            "kill tasks": (4, self.kill_tasks),
            "kill conmon": (2, self.kill_conmon),
            "kill dns": (2, partial(self.kill, "agent.dns")),
            "kill agent": (3, partial(self.kill, "agent")),
            "kill coveyd": (2, self.kill_coveyd),
            "kill manager": (2, self.kill_manager),
            "power off": (2, self.power_off),
            "cut": (2, self.cut),
            "block": (1, self.block),
            "heal": (3, self.heal),
        }

    def begin(self) -> None:
        """What is there in every run: the networks that stay, and a client on each node."""
        self.dev.replace_ingress(*self._families())
        for network in BASE:
            self.dev.covey("network", "create", *self._families(), network)
        networks = [word for network in BASE for word in ("--network", network)]
        self.dev.covey(
            "service",
            "create",
            "-d",
            "--name",
            CLIENT,
            "--mode",
            "global",
            *networks,
            *_QUICK,
            self.dev.tools,
        )
        for _ in range(_AT_FIRST):
            print(f"        create: {self.create()}")
        self.dev.until("the clients", lambda: set(self.dev.spread(CLIENT)) == set(self.dev.config.nodes))

    def step(self) -> None:
        """Do one thing at random, and wait a moment or not at all."""
        names = list(self._actions)
        name = self.rng.choices(names, [self._actions[each][0] for each in names])[0]
        self.steps += 1
        try:
            told = self._actions[name][1]()
        except CoveyError as error:
            told = f"not done: {str(error).splitlines()[0][-160:]}"
        print(f"{time.monotonic() - self._began:7.1f} {name}: {told}", flush=True)
        time.sleep(self.rng.choice((0, 0, 0.2, 0.5, 1.5)))

    def restore(self) -> None:
        """Start, connect and activate all nodes, and resume the updates that paused when tasks failed."""
        Fabric(self.dev.paths).unblock()
        self.dev.power_on()
        for node in self.dev.config.nodes:
            self.dev.covey("node", "update", "--availability", "active", node)
        for service in queries.paused(self.dev.paths):
            self.dev.covey("service", "update", "-d", service)

    # --- changes ---

    def create(self) -> str:
        absent = sorted(set(SERVICES) - queries.services(self.dev.paths))
        if not absent:
            return self.scale()
        name = self.rng.choice(absent)
        words = (
            ["--mode", "global"]
            if (everywhere := self.rng.random() < 0.2)
            else ["--replicas", str(self.rng.randint(0, 5))]
        )
        for network in self._some_networks():
            words += ["--network", f"name={network},alias={name}-alias"]
        words += self._ports(name, everywhere)
        orders = ("stop-first",) if words[-1].endswith("mode=host") else ("stop-first", "start-first")
        # Two tasks cannot have one port of a node at once.
        words += [
            "--update-order",
            self.rng.choice(orders),
        ]
        if not any("mode=host" in word or "published=" in word for word in words) and self.rng.random() < 0.3:
            words += ["--endpoint-mode", "dnsrr"]
        self.dev.covey("service", "create", "-d", "--name", name, *words, *_QUICK, f"{self.dev.web}:1")
        return f"{name} {' '.join(words)}"

    def remove(self) -> str:
        name = self._service()
        self.dev.covey("service", "rm", name)
        return name

    def scale(self) -> str:
        name, replicas = self._service(), self.rng.randint(0, 6)
        self.dev.covey("service", "scale", "-d", f"{name}={replicas}")
        return f"{name}={replicas}"

    def update(self) -> str:
        name = self._service()
        words = self.rng.choice(
            (
                ("--image", f"{self.dev.web}:1"),
                ("--image", f"{self.dev.web}:2"),
                ("--force",),
                ("--env-add", f"AT={self.steps}"),
                ("--publish-rm", "80"),
                ("--publish-add", f"published={PORTS[name]},target=80,mesh={self.rng.choice(_MESH)}"),
            )
        )
        self.dev.covey("service", "update", "-d", *words, name)
        return f"{name} {' '.join(words)}"

    def change_networks(self) -> str:
        name, network = self._service(), self.rng.choice(BASE + TEMPORARY)
        flag = self.rng.choice(("--network-add", "--network-rm"))
        self.dev.covey("service", "update", "-d", flag, network, name)
        return f"{name} {flag} {network}"

    def roll_back(self) -> str:
        name = self._service()
        self.dev.covey("service", "rollback", "-d", name)
        return name

    def create_network(self) -> str:
        network = self.rng.choice(TEMPORARY)
        words = self._families()
        words += ["--internal"] if self.rng.random() < 0.3 else []
        words += ["--opt", "encrypted"] if self.rng.random() < 0.3 else []
        self.dev.covey("network", "create", *words, network)
        return " ".join((network, *words))

    def remove_network(self) -> str:
        network = self.rng.choice(TEMPORARY)
        self.dev.covey("network", "rm", network)
        return network

    def drain_or_activate(self) -> str:
        node = self._node()
        words = self.rng.choice(("drain", "pause", "active", "active"))
        self.dev.covey("node", "update", "--availability", words, node)
        return f"{node} {words}"

    # --- faults ---

    def kill_tasks(self) -> str:
        node = self._node()
        there = traces.containers(self.dev.paths, node)
        killed = self.rng.sample(sorted(there), min(len(there), self.rng.randint(1, 3)))
        for task in killed:
            _kill(there[task].pid)
        return f"{node} {' '.join(killed)}"

    def kill_conmon(self) -> str:
        node = self._node()
        everybody = cgroups.processes(f"{self.dev.paths.cgroup(node)}/{members.tasks_group}")
        monitors = sorted(pid for pid in everybody if _program(pid) == "conmon")
        if monitors:
            _kill(self.rng.choice(monitors))
        return f"one of {len(monitors)} on {node}"

    def kill(self, module: str) -> str:
        node = self._node()
        self.dev.kill(node, module)
        return node

    def kill_coveyd(self) -> str:
        node = self._node()
        self.dev.kill(node, "node", self.rng.choice((signal.SIGKILL, signal.SIGTERM)))
        # A coveyd that is ending still answers, and `restore` must not take it for one that runs.
        self.dev.until("its end", lambda: not nodes.coveyd_runs(self.dev.paths, node))
        if self.rng.random() < 0.7:
            nodes.boot(self.dev.paths, node)
        return node

    def kill_manager(self) -> str:
        node = self.rng.choice(self.dev.config.manager_nodes)
        self.dev.kill(node, "manager")
        return node

    def power_off(self) -> str:
        node = self._node()
        nodes.power_loss(self.dev.paths, node)
        if again := self.rng.random() < 0.6:
            nodes.boot(self.dev.paths, node)
        return f"{node}, {'and on' if again else 'and stays off'}"

    def cut(self) -> str:
        node = self._node()
        Fabric(self.dev.paths).cut(node)
        return node

    def block(self) -> str:
        one, other = self.rng.sample(self.dev.config.nodes, 2)
        Fabric(self.dev.paths).block(one, other)
        return f"{one} from {other}"

    def heal(self) -> str:
        Fabric(self.dev.paths).unblock()
        for node in self.dev.config.nodes:
            nodes.boot(self.dev.paths, node)
            Fabric(self.dev.paths).heal(node)
        return "all that was cut or off"

    # --- targets ---

    def _node(self) -> str:
        return self.rng.choice(self.dev.config.nodes)

    def _service(self) -> str:
        """An existing service, or any name if there is none: each call draws one random number."""
        there = sorted(queries.services(self.dev.paths) & set(SERVICES))
        return self.rng.choice(there or list(SERVICES))

    def _some_networks(self) -> list[str]:
        there = [*BASE, *sorted(queries.networks(self.dev.paths) & set(TEMPORARY))]
        return self.rng.sample(there, self.rng.randint(1, min(3, len(there))))

    def _families(self) -> list[str]:
        return ["--ipv6"] if self.rng.random() < 0.6 else []

    def _ports(self, name: str, everywhere: bool) -> list[str]:
        sort = self.rng.choice(("none", "host", *_MESH) if everywhere else ("none", "none", *_MESH))
        if sort == "none":
            return []
        mode = "mode=host" if sort == "host" else f"mesh={sort}"
        return ["--publish", f"published={PORTS[name]},target=80,{mode}"]


def _kill(pid: int) -> None:
    with suppress(ProcessLookupError):
        os.kill(pid, signal.SIGKILL)


def _program(pid: int) -> str:
    with suppress(OSError), open(f"/proc/{pid}/comm", encoding="utf-8") as named:
        return named.read().strip()
    return ""
