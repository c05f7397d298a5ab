"""Services run images that the cluster keeps, by every API; and those outlive the faults of their holders."""

import json
import os
import shutil
import signal
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import pytest

from covey import limits
from devcluster import members, nodes
from devcluster.paths import address_of
from tests.support.clusters.dev_cluster import SHORT_DELAYS, DevCluster
from tests.support.clusters.managers import MANAGERS, SeveralManagers, several_managers
from tests.support.docker_api.docker_command import docker, shown
from tests.support.images.loaded_images import blob_file, holders, listed, load, remove_name, until_prints

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]

LARGE = 120_000_000
CHECKS_S = 4 * limits.cluster_image_check_s
COLLECTION_S = 2 * limits.cluster_image_grace_s + CHECKS_S
_READ_AS_WORKER = """
import asyncio, pathlib, sys
from covey.client.cluster_images import ClusterImages
from covey.errors import PermissionDenied
from covey.identity import node_identity
from covey.wire.channel import connect_control

async def read(state, manager, digest):
    async with connect_control(f"{manager}:2377", node_identity.load(pathlib.Path(state, "identity"))) as channel:
        try:
            await ClusterImages(channel).configuration(digest)
        except PermissionDenied as error:
            print(error)

asyncio.run(read(*sys.argv[1:]))
"""


@pytest.fixture
def three() -> Iterator[SeveralManagers]:
    """A cluster of its own, with three managers and two workers."""
    with several_managers("k", workers=2) as made:
        yield made


def _container(dev: DevCluster, service: str) -> dict[str, object]:
    found = json.loads(dev.covey("service", "inspect", service))[0]
    return dict(found["revision"]["spec"]["task"]["container"])


def _blobs(dev: DevCluster, node: str) -> set[str]:
    return {f"sha256:{each.name}" for each in (dev.paths.state(node) / "blobs" / "sha256").glob("*")}


def _advice(dev: DevCluster) -> str:
    return " ".join(json.loads(dev.covey("cluster", "status", "--format", "json"))[0]["advice"])


@pytest.mark.campaign
def test_compose_up_follows_a_name_that_was_loaded_again(dev: DevCluster, tmp_path: Path) -> None:
    (file := tmp_path / "compose.yaml").write_text(
        "name: cal\nservices:\n  app: {image: again, stop_signal: KILL}\n"
    )
    up, digests = ("compose", "-f", str(file), "up", "-d"), list[str]()
    for version in "12":
        digests.append(load(dev, "again", version))
        dev.covey(*up)
        until_prints(dev, "cal_app", version)
    dev.covey(*up)  # it changes nothing, so the rollback undoes the one before
    dev.covey("stack", "rollback", "-d", "cal")
    assert _container(dev, "cal_app")["image_digest"] == digests[0]


@pytest.mark.campaign
def test_a_loaded_name_is_pinned_by_every_api(dev: DevCluster, tmp_path: Path) -> None:
    api, first = dev.paths.docker_socket("m1"), load(dev, "pinned", "1")
    stack = tmp_path / "stack.yml"
    stack.write_text("services:\n  app:\n    image: pinned\n    pull_policy: never\n")
    (tmp_path / "docker.yml").write_text('version: "3.8"\nservices:\n  app:\n    image: pinned\n')
    dev.create("plain", "--mode", "global", "pinned")
    dev.create("unresolved", "--no-resolve-image", "pinned")
    dev.covey("stack", "deploy", "--detach", "--resolve-image", "never", "-c", str(stack), "one")
    shown(api, "service", "create", "--detach", "--name", "docker", "pinned")
    shown(api, "service", "create", "--detach", "--name", "raw", "--no-resolve-image", "pinned")
    shown(api, "stack", "deploy", "--detach", "-c", str(tmp_path / "docker.yml"), "two")
    services = ("plain", "unresolved", "one_app", "docker", "raw", "two_app")
    for service in services:
        assert _container(dev, service)["image_digest"] == first
        assert _container(dev, service)["image_from_cluster"]
        until_prints(dev, service, "1")
    assert "Image from cluster" in dev.covey("service", "inspect", "--pretty", "plain")

    def update_all() -> None:
        dev.covey("service", "update", "--detach", "--image", "pinned", "plain")
        dev.covey("service", "update", "--detach", "--image", "pinned", "--no-resolve-image", "unresolved")
        dev.covey("stack", "deploy", "--detach", "--resolve-image", "never", "-c", str(stack), "one")
        shown(api, "service", "update", "--detach", "--image", "pinned", "docker")
        shown(api, "stack", "deploy", "--detach", "-c", str(tmp_path / "docker.yml"), "two")

    tasks = {service: {each.id for each in dev.tasks(service)} for service in services}
    assert load(dev, "pinned", "1") == first
    update_all()
    assert {service: {each.id for each in dev.tasks(service)} for service in services} == tasks

    second = load(dev, "pinned", "2")
    assert second[:19] in dev.covey("service", "update", "--plan", "--image", "pinned", "plain")
    update_all()
    shown(api, "service", "update", "--detach", "--force", "--image", "pinned", "--no-resolve-image", "raw")
    for service in services:
        until_prints(dev, service, "2")

    hosted = f"{dev.web}:1"
    loaded = load(dev, hosted, "3")
    dev.create("registry", hosted)
    assert not _container(dev, "registry").get("image_from_cluster")
    assert (
        docker(api, "service", "create", "--detach", "--name", "built", f"{hosted}@{loaded}").returncode == 0
    )
    until_prints(dev, "built", "3")
    for name in ("pinned", hosted):
        remove_name(dev, name)


@pytest.mark.campaign
def test_an_image_stays_for_rollbacks_and_goes_with_its_last_revision() -> None:
    with several_managers("k", managers=1) as dev:
        first = load(dev, "app", "1")
        dev.create("app", "app")
        second, unused = load(dev, "app", "2"), load(dev, "unused", "3")
        dev.covey("service", "update", "--image", "app", "app")
        for name in ("app", "unused"):
            remove_name(dev, name)
        dev.until_none(
            "unused blobs", lambda: [n for n in dev.config.nodes if unused in _blobs(dev, n)], COLLECTION_S
        )
        assert listed(dev).keys() == {first, second}
        for node in dev.config.nodes:
            assert {first, second} <= _blobs(dev, node)
        dev.covey("system", "prune", "--all", "--force")
        dev.covey("service", "update", "--force", "--image", "app", "app")
        assert _container(dev, "app")["image_digest"] == second, "no registry's image takes its place"
        dev.covey("service", "rollback", "--to", "1", "app")
        until_prints(dev, "app", "1")
        dev.sweep()
        dev.until("its revisions to go", lambda: not listed(dev)[first].services)
        dev.covey("image", "prune", "--force")  # the first has lost its name, and would stay for a day
        dev.until_none("blobs", lambda: _blobs(dev, "m1") | _blobs(dev, "w1"), COLLECTION_S)


def _readers(dev: DevCluster, digest: str) -> list[str]:
    """The nodes whose agents have a blob open."""
    found = []
    for node in dev.config.nodes:
        for pid in members.processes_of_module(dev.paths, node, "agent"):
            with suppress(FileNotFoundError):
                if any(
                    os.readlink(fd).endswith(f"sha256/{digest[7:]}")
                    for fd in Path(f"/proc/{pid}/fd").iterdir()
                ):
                    found.append(node)
    return found


def _catch_reading(dev: DevCluster, digest: str) -> str:
    """Freeze the agent that is sending a blob, in the middle of it; return its node."""

    def frozen() -> str:
        for node in _readers(dev, digest):
            dev.kill(node, "agent", signal.SIGSTOP)
            if node in _readers(dev, digest):
                return node
            dev.kill(node, "agent", signal.SIGCONT)
        return ""

    return dev.until("a holder to send the large layer", frozen)


def _large_layer(dev: DevCluster, digest: str) -> str:
    return listed(dev)[digest].image.layers[1].digest


@pytest.mark.campaign
def test_holders_die_while_a_node_pulls(three: SeveralManagers) -> None:
    dev, digest = three, load(three, "large", "1", LARGE)
    assert len(holders(dev, digest)) >= 2
    dev.until("three holders", lambda: holders(dev, digest) == set(MANAGERS))
    layer = _large_layer(dev, digest)
    for worker in ("w1", "w2"):
        place = ("--constraint", f"node.hostname=={worker}")
        dev.covey("service", "create", "--detach", "--name", worker, *SHORT_DELAYS, *place, "large")
        holder = _catch_reading(dev, layer)
        if worker == "w1":
            dev.kill(holder, "agent")
        else:  # with the manager that passes it on
            nodes.power_loss(dev.paths, holder)
        until_prints(dev, worker, "1")
        assert len(dev.tasks(worker)) == 1, "the first task got it"
    dev.until("a worker to hold it", lambda: len(holders(dev, digest)) == 3, CHECKS_S)
    (worker,) = holders(dev, digest) - set(MANAGERS)
    dev.power_on()
    dev.until("the managers to hold it again", lambda: holders(dev, digest) == set(MANAGERS))
    dev.until_none(f"blobs on {worker}", lambda: _blobs(dev, worker), CHECKS_S)


def _received_bytes(dev: DevCluster, node: str) -> int:
    return int(dev.exec(node, "cat", "/proc/net/dev").partition(" eth0:")[2].split()[0])


def _peak_bytes(dev: DevCluster) -> dict[str, int]:
    """The most memory that each agent and manager has had."""
    return {
        f"{module} of {node}": 1024
        * int(Path(f"/proc/{pid}/status").read_text().partition("VmHWM:")[2].split()[0])
        for node in dev.config.nodes
        for module in ("agent", "manager")
        for pid in members.processes_of_module(dev.paths, node, module)
    }


@pytest.mark.campaign
def test_only_missing_layers_travel_and_none_is_kept_in_memory(three: SeveralManagers) -> None:
    dev, before = three, _peak_bytes(three)
    load(dev, "large", "1", 2 * LARGE)
    dev.covey("service", "create", "--name", "app", *SHORT_DELAYS, "--mode", "global", "large", timeout_s=300)
    until_prints(dev, "app", "1")
    grown = {name: size - before[name] for name, size in _peak_bytes(dev).items() if name in before}
    received = {node: _received_bytes(dev, node) for node in dev.config.nodes}
    assert received["w1"] > 2 * LARGE
    load(dev, "large", "2", 2 * LARGE)
    dev.covey("service", "update", "--image", "large", "app", timeout_s=300)
    until_prints(dev, "app", "2")
    more = {node: _received_bytes(dev, node) - size for node, size in received.items()}
    print(f"memory has grown by {grown}; the second version took {more} bytes")
    assert max(grown.values()) < LARGE
    assert max(more.values()) < LARGE / 20


@pytest.mark.campaign
def test_a_load_goes_on_when_the_leader_and_a_receiver_die(three: SeveralManagers) -> None:
    dev, leader = three, three.leader()
    follower = dev.followers()[0]

    def receiving() -> list[str]:
        files = {node: list((dev.paths.state(node) / "blobs" / "partial").glob("*")) for node in MANAGERS}
        return [node for node in MANAGERS if files[node]]

    with ThreadPoolExecutor() as pool:
        loading = pool.submit(load, dev, "large", "1", LARGE, follower)
        dev.until("the second copies to begin", lambda: len(receiving()) == 2 or loading.done())
        assert not loading.done(), loading.result()
        for node in receiving():
            dev.kill(node, "agent")
        dev.kill_manager(leader)
        digest = loading.result(300)
    assert len([node for node in dev.config.nodes if _large_layer(dev, digest) in _blobs(dev, node)]) >= 2
    dev.until("the managers to hold it", lambda: holders(dev, digest) == set(MANAGERS), CHECKS_S)


@pytest.mark.campaign
def test_lost_and_damaged_blobs_are_copied_again(three: SeveralManagers) -> None:
    dev, digest = three, load(three, "app", "1", 3_000_000)
    dev.until("three holders", lambda: holders(dev, digest) == set(MANAGERS))
    layer = _large_layer(dev, digest)
    whole = blob_file(dev, "m3", layer).read_bytes()
    for node in ("m1", "m2"):
        blob_file(dev, node, layer).write_bytes(whole[:1000] + b"damage" + whole[1006:])
    assert "neither stores image" in dev.exec(
        "w1", sys.executable, "-c", _READ_AS_WORKER, str(dev.paths.state("w1")), address_of("m3"), digest
    )
    dev.covey("image", "pull", "--node", "w1", "app")
    dev.create("app", "--mode", "global", "app")
    until_prints(dev, "app", "1")
    assert len(dev.tasks("app")) == len(dev.config.nodes), "no task has failed"

    def is_whole(node: str) -> bool:
        return blob_file(dev, node, layer).exists() and blob_file(dev, node, layer).read_bytes() == whole

    dev.until("all copies to be whole", lambda: all(map(is_whole, MANAGERS)), CHECKS_S)
    shutil.rmtree(dev.paths.state("m3") / "blobs")
    dev.until("m3 to have it again", lambda: is_whole("m3"), CHECKS_S)
    dev.until("three holders", lambda: holders(dev, digest) == set(MANAGERS))
    assert "image" not in _advice(dev)


@pytest.mark.campaign
def test_a_late_node_runs_it_after_a_loss_and_a_restore_says_what_is_missing(tmp_path: Path) -> None:
    with several_managers("k", managers=1, workers=2) as dev:
        dev.covey("leave", node="w2")
        dev.until("w2 to be removed", lambda: dev.covey("node", "rm", "w2"))
        digest = load(dev, "app", "1")
        assert holders(dev, digest) == {"m1", "w1"}
        nodes.power_loss(dev.paths, "w1")
        dev.until("a warning", lambda: "only one copy available, on m1; start w1" in _advice(dev))
        token = dev.covey("join-token", "--quiet", "worker").strip()
        dev.covey("join", "--token", token, address_of("m1"), node="w2")
        dev.create("app", "--constraint", "node.hostname==w2", "app")
        until_prints(dev, "app", "1")
        dev.until("w2 to hold it", lambda: holders(dev, digest) == {"m1", "w2"})
        dev.covey("node", "rm", "w1")

        dev.covey("cluster", "backup", "--unencrypted", str(tmp_path / "backup"))
        for node in ("m1", "w2"):
            nodes.power_loss(dev.paths, node)
        for path in dev.paths.state("m1").iterdir():
            dev.wipe("m1", path.name) if path.is_dir() else path.unlink()
        nodes.boot(dev.paths, "m1")
        nodes.wait_for_answer(dev.paths, "m1")
        advertise = ("--advertise-addr", address_of("m1"))
        said = dev.covey("cluster", "restore", *advertise, str(tmp_path / "backup"), node="m1", timeout_s=120)
        assert "does not contain the layers of the cluster's images (app:latest)" in said
        dev.until(
            "a warning", lambda: "image app:latest is only on nodes that are down" in _advice(dev), CHECKS_S
        )
        dev.covey("service", "update", "--detach", "--constraint-rm", "node.hostname==w2", "--force", "app")
        dev.until(
            "the task to say why", lambda: "load it again" in dev.covey("service", "why", "app"), CHECKS_S
        )
        assert load(dev, "app", "1") == digest
        dev.covey("node", "rm", "w2")  # and with it the task that it had
        until_prints(dev, "app", "1")


@pytest.mark.campaign
def test_a_host_that_left_and_is_restored_holds_its_images_again(tmp_path: Path) -> None:
    with several_managers("k", managers=1, workers=0) as dev:
        digest = load(dev, "app", "1")
        dev.covey("cluster", "backup", "--unencrypted", str(tmp_path / "backup"))
        dev.covey("leave", "--force")
        advertise = ("--advertise-addr", address_of("m1"))
        dev.covey("cluster", "restore", *advertise, str(tmp_path / "backup"), node="m1", timeout_s=120)
        dev.until("the new node to hold it", lambda: len(listed(dev)[digest].holders) == 2, CHECKS_S)
        # Until then it could get the task, which would be replaced but never end.
        dev.until("the old node to be down", lambda: "down" in dev.covey("node", "ls").lower())
        dev.covey("service", "create", "--detach", "--name", "app", "app")
        until_prints(dev, "app", "1")
