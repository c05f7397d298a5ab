"""Networks under churn: random changes and faults from a seed, on five nodes.

After each round all nodes are started and connected again. Then audits find nothing, each name resolves in each
container to exactly the running tasks, and these and the published ports can be reached. No address is ever in use
twice: neither in the managers' log, read commit by commit, nor in two containers at once. At the end nothing is left.

`make faults` runs it for half an hour, with a new seed.
"""

import re
import time
from collections import defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from ipaddress import ip_address, ip_network
from itertools import product

import pytest

from covey.model.objects import Endpoint, Network, Node, Revision, Service, Task
from covey.model.specs import ServiceSpec
from covey.model.states import EndpointMode, EndpointState, MeshMode, PublishMode, TaskState
from devcluster import queries
from devcluster.paths import OUTSIDE, address_of, ipv6_of
from manager.allocator.endpoints import overlay_ids
from tests.support.clusters import traces
from tests.support.clusters.managers import SeveralManagers, several_managers
from tests.support.faults.churn import SERVICES, Churn
from tests.support.faults.commits import Addresses, Commits
from tests.support.faults.holders import Holders
from tests.support.networks.echoes import connects, resolved
from tests.support.runs.campaign import SEED, length_of_search

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.faults, pytest.mark.timeout(5400)]

LASTS_S = length_of_search(1800)
STEPS = 12
RECOVERY_TIMEOUT_S = 120
ID_LENGTH = 25
INTERNAL_ERROR = re.compile("Traceback|internal error")


@pytest.fixture
def dev() -> Iterator[SeveralManagers]:
    """Five nodes; with an even seed, three are managers."""
    managers = 1 if SEED % 2 else 3
    with several_managers("ch", managers=managers, workers=5 - managers) as made:
        yield made


class Checker:
    """Checks what must hold once all nodes are back."""

    def __init__(self, dev: SeveralManagers) -> None:
        self.dev = dev
        self.commits = Commits(dev.paths.state("m1"))
        self.held = Addresses()

    def read(self) -> None:
        """Read what the managers have committed until now."""
        for commit in self.commits.until(queries.status(self.dev.paths, "m1", local=True).applied_index):
            self.held.observe(commit)

    def problem(self) -> str:
        """The first thing that has not recovered yet, if any."""
        return self._tasks() or self._audit() or self._names() or self._published()

    def _tasks(self) -> str:
        for row in self.dev.rows("service", "ls"):
            if row["running"] != row["desired"]:
                return f"{row['name']}: {row['running']} of {row['desired']} tasks run"
        self.read()
        view = self.commits.tables
        if leaving := [each.name for each in view.all(Service) if each.pending_delete]:
            return f"{leaving} are being removed"
        runs, there = (
            self._alive().keys(),
            traces.all_containers(self.dev.paths, self.dev.config.nodes).keys(),
        )
        if runs == there:
            return ""
        lacking, strays = (", ".join(map(self._describe, each)) for each in (runs - there, there - runs))
        return f"without a container: {lacking or 'none'}; with one, and not running: {strays or 'none'}"

    def _describe(self, task_id: str) -> str:
        task = self.commits.tables.get(Task, task_id)
        return str(task and (task_id, task.status, task.desired_state, task.slot, self._host(task.node_id)))

    def _audit(self) -> str:
        words = self.dev.covey("system", "audit")
        return "" if f"No problems on {len(self.dev.config.nodes)} nodes" in words else words

    def _names(self) -> str:
        """A name that resolves wrongly in some container, or to an address that cannot be reached."""
        with ThreadPoolExecutor(8) as pool:
            return next(filter(None, pool.map(self._asked_by, self._alive().values())), "")

    def _asked_by(self, asker: Task) -> str:
        path = self.dev.paths.run(self._host(asker.node_id)) / "netns" / asker.id
        known: dict[str, set[str]] = {name: set() for name in SERVICES}
        for service in self.commits.tables.all(Service):
            known |= self._expected(service, asker)
        here = f"{asker.id} on {self._host(asker.node_id)}"
        for name in SERVICES:
            tasks = known.get(f"tasks.{name}", set())
            for asked, expected in ((name, known[name]), (f"tasks.{name}", tasks)):
                if (told := resolved(path, asked, 4) | resolved(path, asked, 6)) != expected:
                    return f"{here} asks for {asked}: {told}, not {expected}"
                if lost := [each for each in told if tasks and not connects(path, each, 80)]:
                    return f"{here} does not reach {asked} at {lost}"
        return ""

    def _expected(self, service: Service, asker: Task) -> dict[str, set[str]]:
        """What the names of a service should resolve to: the first of the asker's networks that knows it answers."""
        view = self.commits.tables
        revision = self._revision(service.revision_id)
        virtual = defaultdict[str, set[str]](set)
        for each in service.virtual_ips:
            virtual[each.network_id].add(each.address)
        tasks: dict[str, set[str]] = {each: set() for each in (*virtual, *overlay_ids(revision.spec))}
        for endpoint in view.all(Endpoint):
            if (
                endpoint.service_id == service.id
                and endpoint.task_id
                and endpoint.state is EndpointState.ACTIVE
            ):
                tasks.setdefault(endpoint.network_id, set()).update(endpoint.addresses)
        for network in overlay_ids(self._revision(asker.revision_id).spec):
            if network in tasks:
                vip = revision.spec.endpoint.mode is EndpointMode.VIP
                means = virtual[network] if vip and network in virtual else tasks[network]
                return {service.name: means, f"tasks.{service.name}": tasks[network]}
        return {}

    def _published(self) -> str:
        """Which node does not answer a published port that it should, or does and should not."""
        outside = self.dev.paths.netns(OUTSIDE)
        for service in self.commits.tables.all(Service):
            here = [each for each in self._alive().values() if each.service_id == service.id]
            on = {self._host(each.node_id) for each in here}
            spec = self._revision(service.revision_id).spec
            for port, node in product(spec.endpoint.ports, self.dev.config.nodes):
                near = port.mesh is MeshMode.LOCAL or port.publish_mode is PublishMode.HOST
                for address, possible in self._addresses(spec, port.publish_mode, node).items():
                    expected = possible and (node in on if near else bool(on))
                    if connects(outside, address, port.published_port) != expected:
                        words = "does not answer" if expected else "answers"
                        return f"{address} {words} at {service.name}'s port {port}"
        return ""

    def _addresses(self, spec: ServiceSpec, mode: PublishMode, node: str) -> dict[str, bool]:
        """The addresses of a node, and whether what is published so can be had there."""
        networks = [self.commits.tables.get(Network, each) for each in overlay_ids(spec)]
        if (
            mode is PublishMode.INGRESS
        ):  # by this network; in host mode, by the way out that the service's own leave it
            networks = [each for each in self.commits.tables.all(Network) if each.spec.ingress]
        specs = [each.spec for each in networks if each is not None]
        out = not specs or not all(each.internal for each in specs)  # a task on no network has a way out
        return {address_of(node): out, ipv6_of(node): out and any(each.ipv6 for each in specs)}

    def _alive(self) -> dict[str, Task]:
        tasks = self.commits.tables.all(Task)
        return {task.id: task for task in tasks if task.status.state is TaskState.RUNNING}

    def _revision(self, id: str) -> Revision:
        found = self.commits.tables.get(Revision, id)
        assert found is not None
        return found

    def _host(self, node_id: str) -> str:
        found = self.commits.tables.get(Node, node_id)
        assert found is not None
        return found.description.hostname


def check_no_internal_errors(dev: SeveralManagers) -> None:
    """No node has logged an internal error, even if it recovered."""
    logs = {node: dev.paths.log(node).read_text(errors="replace").splitlines() for node in dev.config.nodes}
    told = [
        "\n".join((f"--- {node}", *log[max(0, place - 5) : place + 60]))
        for node, log in logs.items()
        for place, each in enumerate(log)
        if INTERNAL_ERROR.search(each)
    ]
    assert not told, "\n".join(told)


def check_addresses_are_unique(checker: Checker, holders: Holders) -> None:
    """In the managers' log and in the kernel, which has no address that the log does not know."""
    assert not checker.held.twice
    network_of = checker.held.network_of
    both = [
        f"{address} by {one} and {other}"
        for address, one, other in holders.together
        if (network := network_of.get((one, address))) and network == network_of.get((other, address))
    ]
    assert not both, "two had one address at the same moment"
    pools = [
        ip_network(subnet.cidr) for each in checker.commits.tables.all(Network) for subnet in each.subnets
    ]
    unknown = [
        f"{address} of {holder}"
        for holder, address in holders.seen
        if len(holder) == ID_LENGTH and (holder, address) not in network_of
        if any(ip_address(address) in pool for pool in pools)
    ]
    assert not unknown, "the managers never assigned these"


def test_networks_recover_from_random_changes_and_faults(dev: SeveralManagers) -> None:
    churn, checker = Churn(dev, SEED), Checker(dev)
    churn.begin()
    with Holders(dev.paths, dev.config.nodes) as holders:
        began, rounds = time.monotonic(), 0
        while not rounds or time.monotonic() < began + LASTS_S:
            rounds += 1
            for _ in range(STEPS):
                churn.step()
            churn.restore()
            dev.until_none("problem", checker.problem, RECOVERY_TIMEOUT_S)
        dev.sweep()
        dev.until_none("remains of tasks", dev.remains)
        dev.until_none("problem", checker.problem)
    checker.read()
    check_addresses_are_unique(checker, holders)
    check_no_internal_errors(dev)
    commits = checker.commits.tables.index
    print(f"{rounds} rounds, {churn.steps} steps, {commits} commits")
    print(f"{holders.rounds} samples of {len(holders.seen)} addresses")
    assert holders.rounds > rounds
