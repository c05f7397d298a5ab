"""Mistakes of users and problems of hosts: each is reported where users look, and harms nothing else."""

import socket
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

import pytest

from covey.errors import CoveyError
from covey.io import netns
from devcluster import members, namespaces, nodes, queries
from devcluster.paths import address_of
from tests.support.clusters.dev_cluster import SHORT_DELAYS, DevCluster
from tests.support.faults.small_disk import empty, fill, small_disk

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]


def error_of(dev: DevCluster, words: str, service: str = "web") -> bool:
    return any(words in task.error for task in dev.tasks(service))


def has_logged(dev: DevCluster, node: str, words: str) -> bool:
    return words in dev.paths.log(node).read_text()


def test_a_command_that_is_not_there_ends_the_wait_with_the_reason(dev: DevCluster) -> None:
    once = ("--restart-condition", "none")
    said = dev.refused("service", "create", "--name", "web", *once, dev.tools, "/no/such")
    assert "exit code 1" in said
    assert "/no/such" in said
    assert "the restart policy prevents a restart" in said
    assert error_of(dev, "/no/such")
    dev.covey("service", "create", "--name", "done", *once, dev.tools, "true")


@contextmanager
def listening(dev: DevCluster, node: str, port: int) -> Iterator[None]:
    def listen() -> socket.socket:
        return socket.create_server(("0.0.0.0", port))

    with netns.call_inside(dev.paths.netns(node), listen):
        yield


@pytest.mark.campaign
def test_ports_that_programs_of_the_host_have(dev: DevCluster) -> None:
    with listening(dev, "w1", 8081):
        dev.covey(
            "service", "create", "-d", "--name", "web", "--mode", "global", "--restart-delay", "500ms",
            "--publish", "mode=host,published=8081,target=80", f"{dev.web}:1",
        )  # fmt: skip
        dev.until("the reason", lambda: error_of(dev, "port 8081/tcp of this node is taken by"))
        dev.until("the other nodes", lambda: set(dev.spread("web")) == {"m1", "w2"})
        dev.until("the port of w2", lambda: dev.answers("w2", 8081))
    dev.until("w1, once it is free", lambda: dev.answers("w1", 8081))
    with listening(dev, "w1", 8082):
        dev.create("mesh", "--publish", "8082:80", f"{dev.web}:1")
        dev.until(
            "the warning", lambda: has_logged(dev, "w1", "port 8082/tcp, which a service has published")
        )
        dev.until("an answer, as on every node", lambda: dev.answers("w1", 8082))
    said = dev.refused("service", "create", "--name", "again", "--publish", "8082:80", f"{dev.web}:1")
    assert "8082" in said
    assert "mesh" in said


def test_a_firewall_and_a_route_in_the_way_are_named(dev: DevCluster) -> None:
    inside = partial(namespaces.run, dev.paths.netns("w1"))
    drop = "add chain ip theirs forward { type filter hook forward priority 0 ; policy drop ; }"
    try:
        inside(["nft", "add table ip theirs"])
        inside(["nft", drop])
        inside(["ip", "link", "add", "vpn0", "up", "type", "bridge"])
        inside(["ip", "address", "add", "10.200.1.1/16", "dev", "vpn0"])
        dev.covey("network", "create", "--subnet", "10.200.7.0/24", "net1")
        dev.create("web", "--mode", "global", "--network", "net1", f"{dev.web}:1")
        dev.until("the firewall", lambda: has_logged(dev, "w1", "theirs/forward (ip) drops forwarded"))
        dev.until("the route", lambda: has_logged(dev, "w1", "routes 10.200.0.0/16 over vpn0"))
    finally:
        inside(["nft", "delete table ip theirs"])
        inside(["ip", "link", "delete", "vpn0"])
    overlapping = dev.refused("network", "create", "--subnet", "10.200.7.128/25", "net2")
    assert "10.200.7.0/24 of network net1" in overlapping


@pytest.mark.campaign
def test_leaving_and_joining_with_tokens_of_all_kinds(dev: DevCluster) -> None:
    manager = f"{address_of('m1')}:2377"
    dev.create("web", "--replicas", "3", f"{dev.web}:1")
    token = dev.covey("join-token", "-q", "worker").strip()
    before = dev.covey("node", "ls", "-q", "--filter", "name=w2").split()
    try:
        dev.covey("leave", node="w2")
        assert "w2" not in queries.ready(dev.paths), "it said so itself"
        dev.until("tasks elsewhere", lambda: (on := dev.spread("web")).total() == 3 and "w2" not in on)
        head, digest, secret = token.rsplit("-", 2)
        for wrong, words in (
            ("COVEY-1", "token is damaged"),
            (f"{head}-{digest}-{secret[::-1]}", "wrong or was replaced"),
            (f"{head}-{digest[::-1]}-{secret}", "belongs to a different cluster from the one at"),
        ):
            with pytest.raises(CoveyError, match=words):
                dev.covey("join", "--token", wrong, manager, node="w2")
        assert has_logged(dev, "m1", f"{address_of('w2')} was refused a certificate")
        dev.covey("join-token", "--rotate", "-q", "worker")
        with pytest.raises(CoveyError, match="wrong or was replaced"):
            dev.covey("join", "--token", token, manager, node="w2")
        for id in before:
            dev.covey("node", "rm", id)
    finally:
        fresh = dev.covey("join-token", "-q", "worker").strip()
        dev.covey("join", "--token", fresh, manager, node="w2")
    dev.until("w2", lambda: "w2" in queries.ready(dev.paths))
    dev.covey("service", "update", "--detach", "--force", "web")
    dev.until("tasks on w2", lambda: dev.spread("web")["w2"] == 1)


@pytest.mark.campaign
def test_a_full_disk_of_an_agent(dev: DevCluster) -> None:
    here = ("--constraint", "node.hostname==w2")
    with small_disk(dev, "w2", "40m"):
        dev.create("before", *here, f"{dev.web}:1")
        fill(dev.paths.state("w2"))
        dev.covey("service", "create", "-d", "--name", "web", *SHORT_DELAYS, *here, f"{dev.web}:1")
        dev.covey("service", "create", "-d", "--name", "other", *SHORT_DELAYS, *here, f"{dev.web}:2")
        dev.until("the reason", lambda: error_of(dev, "no space left on the disk of"))
        dev.until("the reason", lambda: error_of(dev, "no space left on the disk of", "other"))
        nodes.kill_process(dev.paths, "w2", "agent")
        dev.until("the agent", lambda: members.processes_of_module(dev.paths, "w2", "agent"))
        assert len(dev.running("before")) == 1
        dev.covey("service", "rm", "before")  # must work on a full disk, as it frees space
        dev.until("its end", lambda: "before" not in queries.services(dev.paths))
        empty(dev.paths.state("w2"))
        for service in ("web", "other"):
            dev.until(service, lambda service=service: len(dev.running(service)) == 1)  # type: ignore[misc]
        dev.covey("service", "rm", "web", "other")


@pytest.mark.campaign
def test_a_full_disk_of_a_manager(dev: DevCluster) -> None:
    dev.create("web", "--publish", "8080:80", "--mode", "global", f"{dev.web}:1")
    with small_disk(dev, "m1", "40m"):
        # Only then is its old task known to have ended. Later, no manager could record it.
        dev.until("the new task of m1", lambda: from_m1(dev))
        fill(dev.paths.state("m1"))
        made, unknown, refusal = {"web"}, set[str](), ""
        for number in range(50):
            name, much = f"s{number}", "x" * 50_000
            try:
                dev.covey(
                    "service", "create", "-d", "--name", name, "--replicas", "0", "--env", f"A={much}", f"{dev.web}:1"
                )  # fmt: skip
            except CoveyError as error:
                refusal = str(error)
                if "it is not known" not in refusal:
                    break
                unknown.add(name)
            else:
                made.add(name)
        assert "no space left" in refusal
        assert "log.db" in refusal
        assert queries.services(dev.paths) - unknown == made, "reading goes on"
        answers = [dev.curl("w1", 8080) for _ in range(9)]
        assert all(answers), "traffic goes on"
        assert any("node=m1" in each for each in answers), "also to the task on the full disk"
        before = managers(dev)
        nodes.kill_process(dev.paths, "m1", "manager")
        dev.until("the next manager", lambda: managers(dev) not in ([], before))
        dev.until("an answer, also now", lambda: dev.answers("w1", 8080))
        empty(dev.paths.state("m1"))  # to lead, it must write; whether there was room for so little is chance
        dev.until("the manager", lambda: queries.ready(dev.paths))
        assert queries.services(dev.paths) - unknown == made
        last = ("service", "create", "-d", "--name", "last", "--replicas", "0", f"{dev.web}:1")
        dev.until("a change to be accepted", lambda: dev.covey(*last))
        assert queries.services(dev.paths) - unknown == {*made, "last"}
        dev.sweep()
    nodes.boot(dev.paths, "m1")  # with the log that it had before the small disk
    dev.until(
        "the loss to be noticed", lambda: "w1, w2 have seen" in " ".join(queries.status(dev.paths).warnings)
    )
    dev.covey("cluster", "accept-loss")


def from_m1(dev: DevCluster) -> bool:
    return any("node=m1" in dev.curl("w1", 8080) for _ in range(3))


def managers(dev: DevCluster) -> list[int]:
    return members.processes_of_module(dev.paths, "m1", "manager")
