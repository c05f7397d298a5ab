"""Until a promotion, the stable revision is the service: on real nodes, with requests counted."""

import re
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from threading import Event

import pytest

from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.docker_api.docker_command import shown
from tests.support.traffic.load import Load
from tests.support.traffic.load_generator import Settings
from tests.support.traffic.service_under_load import DRAINED, PORT, ServiceUnderLoad, cpu_priority

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]

BLUE_GREEN = ("--update-canary", "all,preview=web-next")
ROUTE = "http://web.localhost"


def versions(dev: DevCluster, member: str, url: str, requests: int = 10) -> Counter[str]:
    """Count who answers by version; a request that is lost counts as `none`."""
    curl = f"curl -s -m 10 {url} | grep version || echo version=none"
    answers = dev.exec(member, "sh", "-c", f"for i in $(seq {requests}); do {curl}; done")
    return Counter(re.findall(r"version[=: ]+(\w+)", answers))


def by_port(dev: DevCluster) -> Counter[str]:
    return versions(dev, OUTSIDE, f"http://{address_of('m1')}:{PORT}/")


@contextmanager
def asking_the_route(dev: DevCluster) -> Iterator[Counter[str]]:
    answers, done = Counter[str](), Event()

    def ask() -> None:
        while not done.is_set():
            answers.update(versions(dev, "m1", ROUTE))

    with ThreadPoolExecutor(1) as pool:
        asking = pool.submit(ask)
        try:
            yield answers
        finally:
            done.set()
        asking.result()


def in_tasks(dev: DevCluster, *command: str) -> list[str]:
    return sorted(dev.covey("exec", task.id, *command).strip() for task in dev.running("web"))


@pytest.mark.usefixtures("quick_commands")
def test_the_port_and_the_number_of_a_preview_wait_for_its_promotion(dev: DevCluster) -> None:
    dev.create(
        "web", "--replicas", "2", "--publish", f"{PORT}:80", "--drain-time", "0s", *BLUE_GREEN, f"{dev.web}:1"
    )
    old = {task.id for task in dev.running("web")}
    other = (
        "--image",
        f"{dev.web}:2",
        "--replicas",
        "1",
        "--publish-rm",
        "80",
        "--publish-add",
        f"{PORT}:8000",
        "--env-add=PORT=8000",
    )
    assert "it keeps its ports and 2 replicas until the promotion" in dev.covey(
        "service", "update", *other, "web"
    )
    assert old < {task.id for task in dev.running("web")}
    assert by_port(dev) == {"1": 10}
    assert re.search(rf"2/2 \(1 preview\) +\S+web:1 +\*:{PORT}->80/tcp", dev.covey("service", "ls"))


@pytest.mark.campaign
@pytest.mark.alone
def test_blue_green_moves_to_another_port_and_network_without_losing_a_request(dev: DevCluster) -> None:
    web = ServiceUnderLoad(dev, replicas=3)
    web.begin(*BLUE_GREEN, "--route", ROUTE)
    dev.covey("network", "create", "net2")
    dev.until("the route", lambda: versions(dev, "m1", ROUTE) == {"1": 10})
    moved = (
        "service", "update", "--image", f"{web.image}:2", "--env-add", "PORT=8000", "--replicas", "2",
        "--health-cmd", "wget -q -O /dev/null http://127.0.0.1:8000/", "--route-add", f"{ROUTE}=8000",
        "--publish-rm", "80", "--publish-add", f"{PORT}:8000", "--network-rm", "net1", "--network-add", "net2",
    )  # fmt: skip
    assert "use previews" in dev.refused(*moved, "--update-canary", "1", "web")
    old = web.unfinished()
    with asking_the_route(dev) as routed:
        with web.load(pause_ms=50, connections=12) as held:
            print(web.covey(*moved, "web"))
            assert old < web.unfinished()
            dev.until_audit_is_clean()
            web.covey("service", "rollback", "web")
            assert web.unfinished() == old
            web.covey(*moved, "web")
        assert set(routed) == {"1"}
        ports = Settings([f"{address_of(node)}:{PORT}" for node in dev.config.nodes], 12, pause_ms=20)
        with cpu_priority(dev.paths), Load({"outside": (dev.paths.netns(OUTSIDE), ports)}) as promoted:
            web.covey("service", "promote", "web")
    print(routed)
    web.lose_nothing(held)
    web.lose_nothing(promoted)
    assert (set(routed), by_port(dev), len(web.unfinished())) == ({"1", "2"}, {"2": 10}, 2)


@pytest.mark.campaign
@pytest.mark.alone
def test_no_rollback_brings_a_canary_that_was_rejected(dev: DevCluster) -> None:
    web = ServiceUnderLoad(dev, replicas=2)
    start_first = ("--update-order", "start-first", "--rollback-order", "start-first")
    web.begin("--update-canary", "1", "--env", "V=good", *start_first)
    socket = dev.paths.docker_socket("m1")
    with web.load(pause_ms=50, connections=12) as load:
        web.covey("service", "update", "--env-add", "V=rejected", "web")
        web.covey("service", "rollback", "web")
        assert "never promoted" in dev.refused("service", "rollback", "web")
        for docker in (False, True):
            for value in ("rejected", "third"):
                web.covey("service", "update", "--env-add", f"V={value}", "web")
            like = dev.covey("run", "--rm", "--like", "web", "--entrypoint", "sh", "--", "-c", "echo $V")
            assert like.split() == ["good"]
            web.covey("service", "promote", "web")
            if docker:
                shown(socket, "service", "rollback", "web")
            else:
                web.covey("service", "rollback", "web")
            assert in_tasks(dev, "sh", "-c", "echo $V") == ["good", "good"]
    print(dev.covey("service", "history", "web"))
    web.lose_nothing(load)


@pytest.mark.campaign
@pytest.mark.alone
def test_a_drain_beside_previews_loses_no_request(dev: DevCluster) -> None:
    web = ServiceUnderLoad(dev, replicas=2)
    others = [node for node in dev.config.nodes if node != DRAINED]
    dev.covey("node", "update", "--label-add", "old=yes", DRAINED)
    slow = ("--health-cmd", "test -e /tmp/warm || { sleep 4; touch /tmp/warm; }", "--health-timeout", "20s")
    web.begin(*BLUE_GREEN, *slow, "--constraint", "node.labels.old==yes")
    for node in others:
        dev.covey("node", "update", "--label-add", "old=yes", node)
    elsewhere = ("--constraint-add", f"node.hostname!={DRAINED}")
    web.covey("service", "update", "--image", f"{web.image}:2", *elsewhere, "web")
    assert (dev.spread("web")[DRAINED], len(dev.running("web"))) == (2, 4)
    with web.load(pause_ms=50, connections=12) as load:
        web.covey("node", "update", "--availability", "drain", DRAINED)
        dev.until(
            "other nodes to take over", lambda: len(dev.running("web")) == 4 and not web.unfinished(DRAINED)
        )
    dev.covey("node", "update", "--availability", "active", DRAINED)
    web.lose_nothing(load)
    assert by_port(dev) == {"1": 10}


@pytest.mark.campaign
@pytest.mark.alone
def test_a_revoked_secret_leaves_both_sides_and_names_who_keeps_it(dev: DevCluster, tmp_path: Path) -> None:
    def secret(data: str) -> str:
        (tmp_path / "pw").write_text(data)
        return str(tmp_path / "pw")

    dev.covey("secret", "create", "pw", secret("first"))
    web = ServiceUnderLoad(dev, replicas=3)
    web.begin("--update-canary", "1", "--secret", "pw", "--update-order", "start-first")
    revoke = ("secret", "update", "-q", "--revoke", "pw")
    with web.load(pause_ms=50, connections=12) as load:
        web.covey(*revoke, secret("second"))
        assert in_tasks(dev, "cat", "/run/secrets/pw") == ["second"] * 3
        web.covey("service", "update", "--image", f"{web.image}:2", "web")
        dev.covey(
            "service",
            "create",
            "-d",
            "--name",
            "job",
            "--mode",
            "replicated-job",
            "--secret",
            "pw",
            dev.tools,
        )
        (job,) = dev.until(
            "the job", lambda: [each for each in dev.tasks("job") if each.state.name == "RUNNING"]
        )
        assert f"still run with it: job.0.{job.id};" in dev.refused(*revoke, secret("third"))
        assert in_tasks(dev, "cat", "/run/secrets/pw") == ["third"] * 4
        assert in_tasks(dev, "sh", "-c", "echo $VERSION") == ["1", "1", "1", "2"]
    assert [each.id for each in dev.tasks("job")] == [job.id]
    web.lose_nothing(load)


@pytest.mark.campaign
def test_a_deploy_returns_while_a_service_waits_for_a_promotion(dev: DevCluster, tmp_path: Path) -> None:
    def deploy(version: int) -> str:
        image = f"image: '{dev.web}:{version}'"
        services = f"api: {{{image}, x-update-canary: '1'}}, web: {{{image}, depends_on: [api]}}"
        (tmp_path / "shop.yml").write_text(f"services: {{{services}}}")
        return dev.covey("stack", "deploy", "-c", str(tmp_path / "shop.yml"), "--rollback-on-failure", "shop")

    deploy(1)
    (old,) = dev.running("shop_web")
    assert "shop_web waits for the promotion of shop_api" in deploy(2)
    assert dev.running("shop_web") == [old]
    dev.covey("service", "promote", "shop_api")
    assert "Stack shop is complete" in deploy(2)
    assert old not in dev.running("shop_web")
