"""An etcd that changes under a cluster, mended by the commands of the how-to."""

import base64
import os
import shlex
import shutil
import signal
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from covey.model.cluster import store_access
from devcluster import members, namespaces, nodes, queries
from devcluster.fabric import filter_rules
from devcluster.paths import FABRIC, REGISTRY, address_of
from tests.support.clusters import traces
from tests.support.clusters.managers_on_etcd import (
    ENDPOINT,
    ManagersOnEtcd,
    endpoint,
    first_host,
    form_cluster,
    peer_url,
)
from tests.support.commands.pages import BLOCK, ROOT
from tests.support.releases.released import Release
from tests.support.store.etcd_server import Tls

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(900)]

PAGE = (ROOT / "docs/how-to/keep-state-in-etcd.md").read_text()
SET_STORE, AFTER_DELETION = (
    block["text"] for block in BLOCK.finditer(PAGE) if Path(__file__).name in block["info"]
)
BOTH = ("m1", "m2")


@pytest.fixture
def dev() -> Iterator[ManagersOnEtcd]:
    with first_host("ec") as dev:
        form_cluster(dev)
        dev.until_managers_answer()
        yield dev


def set_store(number: int) -> list[str]:
    return shlex.split(SET_STORE.replace("10.0.0.8:2379", endpoint(number)))[1:]


def endpoints_of(dev: ManagersOnEtcd, node: str) -> tuple[str, ...]:
    access = store_access.load(dev.paths.state(node))
    assert access is not None
    return access.endpoints


def configs(dev: ManagersOnEtcd, node: str) -> set[str]:
    return set(dev.covey("config", "ls", "--format", "{{.Name}}", node=node).split())


def create_config(dev: ManagersOnEtcd, name: str, node: str = "m1", size: int = 10) -> None:
    file = dev.paths.home("m1") / "config"
    file.write_bytes(os.urandom(size))
    dev.covey("config", "create", name, str(file), node=node)


def until_writes(dev: ManagersOnEtcd, *managers: str) -> None:
    for node in managers or BOTH:
        dev.until(f"a write through {node}", lambda node=node: dev.writes(node))


def until_says(dev: ManagersOnEtcd, node: str, text: str) -> None:
    """Wait until the status has a text, whether the manager answers or refuses."""
    dev.until(f"{node} to say {text!r}", lambda: text in dev.covey_output("cluster", "status", node=node))


def restart_manager(dev: ManagersOnEtcd, node: str) -> None:
    old = set(members.processes_of_module(dev.paths, node, "manager"))
    dev.kill(node, "manager", signal.SIGTERM)
    dev.until("it to end", lambda: not old & set(members.processes_of_module(dev.paths, node, "manager")))


def replace_member(dev: ManagersOnEtcd, old: int, new: int) -> str:
    """Add a member to etcd; returns the id of the old one, to be removed."""
    old_id = str(dev.ask_etcd("maintenance/status", old)["header"]["member_id"])
    dev.until(
        "a new member",
        lambda: dev.ask_etcd("cluster/member/add", old, peerURLs=[peer_url(new)]).get("member"),
    )
    dev.start_etcd(new, joining=old)
    return old_id


def remove_member(dev: ManagersOnEtcd, old: int, new: int, old_id: str) -> None:
    def removed() -> bool:
        dev.ask_etcd("cluster/member/remove", new, ID=old_id)
        return len(dev.ask_etcd("cluster/member/list", new)["members"]) == 1

    dev.until("the old member to be removed", removed)
    dev.kill_etcd(old)


@pytest.mark.may_crash("etcd was restored from a backup")
def test_after_a_restore_managers_agree_and_nodes_keep_their_tasks(
    dev: ManagersOnEtcd, tmp_path: Path
) -> None:
    dev.create("web", "--mode", "global", f"{dev.web}:1")
    dev.save_etcd(tmp_path / "saved")
    until_writes(dev)
    dev.until_agents_answer()
    dev.create("lost", "--mode", "global", f"{dev.web}:1")
    create_config(dev, "old")
    assert configs(dev, "m2") == {"old"}
    before, lost = traces.all_containers(dev.paths, dev.config.nodes), dev.processes("lost").keys()
    seen = int(str(dev.status("m2")["applied_index"]))
    nodes.pause(dev.paths, "m2", "manager")  # as if cut off, but its agent stays in touch
    dev.restore_etcd(tmp_path / "saved")
    dev.until("m1 to read the restored state", lambda: "lost" not in queries.services(dev.paths, "m1"))
    until_writes(dev, "m1")
    created = set[str]()
    while len(created) < 6 or int(str(dev.status("m1")["applied_index"])) <= seen:
        created.add(name := f"new{len(created)}")
        create_config(dev, name)
    nodes.resume(dev.paths, "m2")
    assert dev.until("m2 to answer", lambda: configs(dev, "m2")) == created
    for node in BOTH:
        until_says(dev, node, "m1, m2, w1 have seen newer ones")
    assert traces.all_containers(dev.paths, dev.config.nodes) == before
    assert "covey cluster accept-loss" in dev.covey("cluster", "status")
    dev.covey("cluster", "accept-loss")
    kept = {task: process for task, process in before.items() if task not in lost}
    dev.until(
        "only the lost tasks to end", lambda: traces.all_containers(dev.paths, dev.config.nodes) == kept
    )
    dev.until_audit_is_clean()


def test_a_manager_behind_a_slow_link_reads_the_log_and_serves(dev: ManagersOnEtcd) -> None:
    for number in range(36):
        create_config(dev, f"large{number}", size=900_000)
    shape = [
        "tc",
        "qdisc",
        "add",
        "dev",
        "to-m2",
        "root",
        "tbf",
        "rate",
        "20mbit",
        "burst",
        "64k",
        "latency",
        "50ms",
    ]
    namespaces.run(dev.paths.netns(FABRIC), shape)
    restart_manager(dev, "m2")
    restart_manager(dev, "m1")
    until_writes(dev)
    nodes.power_loss(dev.paths, "m1")
    dev.until("m2 to lead", lambda: queries.leader(dev.paths, "m2") == "m2")
    create_config(dev, "small", node="m2")
    assert len(configs(dev, "m2")) == 37


def test_a_deleted_state_is_restored_from_memory(dev: ManagersOnEtcd, tmp_path: Path) -> None:
    dev.create("web", "--mode", "global", f"{dev.web}:1")
    create_config(dev, "kept")
    before = traces.all_containers(dev.paths, ["m2", "w1"])
    everything = {
        "key": base64.b64encode(b"/covey/").decode(),
        "range_end": base64.b64encode(b"/covey0").decode(),
    }
    assert dev.ask_etcd("kv/deleterange", 0, "", **everything)["deleted"]
    for node in BOTH:
        until_says(dev, node, "covey cluster backup --stale")
        assert not dev.status(node)["has_quorum"]
    assert "covey cluster backup --stale" in dev.refused("service", "rm", "web")
    assert "kvs" not in dev.ask_etcd("kv/range", 0, "", **everything)
    typed = AFTER_DELETION.replace("10.0.0.5:2379", ENDPOINT).replace("10.0.0.1", address_of("m1"))
    for line in typed.replace("/root", str(tmp_path)).splitlines():
        dev.covey(*shlex.split(line)[1:], node="m1", timeout_s=120)
    dev.until("m2 to be a worker", lambda: not (dev.paths.state("m2") / "manager").exists())
    dev.until_agents_answer()
    dev.covey("node", "promote", "m2", timeout_s=120)
    assert dev.until("m2 to answer", lambda: configs(dev, "m2")) == {"kept"}
    assert traces.all_containers(dev.paths, ["m2", "w1"]) == before


def test_the_members_of_etcd_are_replaced(dev: ManagersOnEtcd) -> None:
    old_id = replace_member(dev, 0, 1)
    until_writes(dev)
    said = dev.covey(*set_store(1), node="m2")
    assert f"{address_of('m1')}:2377, {address_of('m2')}:2377" in said
    remove_member(dev, 0, 1, old_id)
    until_writes(dev)

    # A manager that is down follows later, and a new one gets the new endpoints.
    old_id = replace_member(dev, 1, 2)
    nodes.power_loss(dev.paths, "m2")
    assert f"{address_of('m2')}:2377 has not confirmed" in dev.covey_output(*set_store(2), node="m1")
    nodes.boot(dev.paths, "m2")
    dev.until("m2 to follow", lambda: endpoints_of(dev, "m2") == (endpoint(2),))
    dev.covey("node", "promote", "w1", timeout_s=120)
    assert endpoints_of(dev, "w1") == (endpoint(2),)
    dev.covey("node", "demote", "w1", timeout_s=120)
    remove_member(dev, 1, 2, old_id)

    # Nobody has thought of Covey, and one manager has restarted since.
    remove_member(dev, 2, 3, replace_member(dev, 2, 3))
    restart_manager(dev, "m1")
    for node in BOTH:
        until_says(dev, node, f"etcd at {endpoint(2)} does not answer")
    for node in BOTH:
        dev.covey(*set_store(3), node=node)
        until_writes(dev, node)
    dev.until_audit_is_clean()


def test_wrong_endpoints_are_refused_and_the_old_ones_stay(dev: ManagersOnEtcd) -> None:
    def refused(number: int, node: str = "m1") -> str:
        said = dev.refused(*set_store(number), node=node)
        assert endpoints_of(dev, node) == (ENDPOINT,)
        return said

    assert "this host is not a manager" in dev.refused(*set_store(1), node="w1")
    assert "does not answer" in refused(1)
    dev.start_etcd(1)
    assert "has no state of this cluster" in refused(1)
    dev.kill_etcd(1)
    dev.save_etcd(dev.etcd_data(2))
    until_writes(dev)
    dev.start_etcd(2)
    assert "a different etcd" in refused(2)
    rule = f"insert rule bridge covey_dev forward ip saddr {address_of('m1')} tcp dport {ENDPOINT.split(':')[1]} drop"
    namespaces.run(dev.paths.netns(FABRIC), ["nft", rule])
    dev.until("m2 to lead", lambda: queries.leader(dev.paths, "m2") == "m2")
    assert f"still used by {address_of('m2')}:2377" in refused(2)
    namespaces.run(
        dev.paths.netns(FABRIC), ["nft", "-f", "-"], given="flush ruleset" + filter_rules(dev.config.publish)
    )
    until_writes(dev)

    dev.kill_etcd()
    assert "older state" in refused(2)
    dev.kill_etcd(2)
    shutil.copytree(dev.etcd_data(), dev.etcd_data(3))
    dev.start_etcd(3)
    nodes.power_loss(dev.paths, "m2")
    assert "add --force" in refused(3)
    dev.covey(*set_store(3), "--force", node="m1")
    until_writes(dev, "m1")


def test_etcds_error_is_told_when_it_is_full_or_refuses_the_password(
    dev: ManagersOnEtcd, tmp_path: Path
) -> None:
    member = dev.ask_etcd("maintenance/status")["header"]["member_id"]
    assert dev.ask_etcd("maintenance/alarm", action="ACTIVATE", memberID=member, alarm="NOSPACE")["alarms"]
    restart_manager(dev, dev.leader())
    for node in BOTH:
        until_says(dev, node, "the cluster has no leader: etcd at")
        until_says(dev, node, "database space exceeded")
    assert "database space exceeded" in dev.refused("network", "create", "refused")
    dev.ask_etcd("maintenance/alarm", action="DEACTIVATE", memberID=member, alarm="NOSPACE")
    until_writes(dev)

    # etcd gets a second port, with TLS, and the managers a password behind a symbolic link.
    tls, secure, password = Tls(tmp_path, address=address_of(REGISTRY)), endpoint(1), tmp_path / "password"
    dev.kill_etcd()
    files = ("--cert-file", str(tls.server[0]), "--key-file", str(tls.server[1]))
    dev.start_etcd(0, "--listen-client-urls", f"http://{ENDPOINT},https://{secure}", *files)
    for name in ("first", "second"):
        (tmp_path / name).write_text(name)
    password.symlink_to("first")
    until_writes(dev)
    login = ("--store-ca", str(tls.ca), "--store-user", "root", "--store-password-file", str(password))
    dev.covey(*set_store(1), *login)
    dev.ask_etcd("auth/user/add", name="root", password="first")
    dev.ask_etcd("auth/role/add", name="root")
    dev.ask_etcd("auth/user/grant", user="root", role="root")
    assert "error" not in dev.ask_etcd("auth/enable")
    until_writes(dev)
    token = dev.ask_etcd("auth/authenticate", name="root", password="first")["token"]
    assert "error" not in dev.ask_etcd("auth/user/changepw", token=token, name="root", password="second")
    restart_manager(dev, "m1")
    for node in BOTH:
        until_says(dev, node, "refuses user root")
    password.unlink()
    password.symlink_to("second")
    until_writes(dev)
    token = dev.ask_etcd("auth/authenticate", name="root", password="second")["token"]
    assert "error" not in dev.ask_etcd("auth/disable", token=token)
    restart_manager(dev, "m1")
    until_writes(dev)


def test_released_managers_share_an_etcd_with_new_ones(tmp_path: Path) -> None:
    def upgrade(node: str) -> None:
        dev.kill(node, "node", signal.SIGTERM)
        dev.until("coveyd to end", lambda: not nodes.coveyd_runs(dev.paths, node))
        nodes.boot(dev.paths, node)
        until_writes(dev)

    release = Release(tmp_path / "released")
    with ExitStack() as stack:
        with release.for_new_nodes():
            dev = stack.enter_context(first_host("er", workers=0))
            form_cluster(dev, "--plain-networks")  # that release does not encrypt by default
        create_config(dev, "by-released")
        upgrade("m2")
        assert all(map(release.runs, members.processes_of_module(dev.paths, "m1", "manager")))
        replace_member(dev, 0, 1)
        told = dev.covey_output(*set_store(1), node="m2")
        assert "has not confirmed" not in told
        for node, other in (BOTH, BOTH[::-1]):
            nodes.pause(dev.paths, other, "manager")
            dev.until(f"{node} to lead", lambda node=node: queries.leader(dev.paths, node) == node)
            create_config(dev, f"by-{node}", node=node)
            nodes.resume(dev.paths, other)
            dev.until(
                f"{other} to follow", lambda node=node, other=other: queries.leader(dev.paths, other) == node
            )
        assert configs(dev, "m1") == configs(dev, "m2") == {"by-released", "by-m1", "by-m2"}
        upgrade("m1")
        dev.until("m1 to follow", lambda: endpoints_of(dev, "m1") == (endpoint(1),))
