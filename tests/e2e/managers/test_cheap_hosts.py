"""Managers on far, lossy and thin links, and with slow disks, stay calm."""

import os
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from threading import Event

import pytest

from devcluster import nodes, queries
from devcluster.cluster_config import DevClusterConfig
from devcluster.paths import OUTSIDE, address_of
from devcluster.slow_links import SlowLink
from tests.support.clusters.dev_cluster import ANSWER
from tests.support.clusters.managers import MANAGERS, SeveralManagers
from tests.support.faults.links import FAR, THIN, cluster_with_cubic, slowed
from tests.support.faults.slow_syncs import slow_syncs

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(600)]

PORT = 8080


@pytest.fixture(scope="module")
def dev() -> Iterator[SeveralManagers]:
    with cluster_with_cubic(f"cheap{os.getpid()}", DevClusterConfig(managers=3, workers=0)) as made:
        dev = SeveralManagers(made.paths, made.config)
        dev.until_these_vote(set(MANAGERS))
        dev.create("web", "--replicas", "3", "--publish", f"{PORT}:80", f"{dev.web}:1")
        dev.until("the service to answer", lambda: all(dev.answers(node, PORT) for node in MANAGERS * 3))
        yield dev


@contextmanager
def undisturbed(dev: SeveralManagers, *, elections: bool = False) -> Iterator[None]:
    """Meanwhile no node goes down, no task moves, and no request is lost; unless allowed, there is no election."""

    def state() -> tuple[int, int, set[str]]:
        downs = sum(dev.paths.log(node).read_text().count(" is down: ") for node in MANAGERS)
        return (
            0 if elections else queries.status(dev.paths).term,
            downs,
            {each.id for each in dev.running("web")},
        )

    def ask() -> None:
        while not done.wait(0.2):
            url = f"http://{address_of(MANAGERS[len(answers) % 3])}:{PORT}/"
            answers.append(bool(ANSWER.search(dev.exec(OUTSIDE, "curl", "-s", "--max-time", "25", url))))

    before, done, answers = state(), Event(), list[bool]()
    with ThreadPoolExecutor(1) as pool:
        asking = pool.submit(ask)
        try:
            yield
            dev.until("some requests", lambda: len(answers) >= len(MANAGERS))
        finally:
            done.set()
        asking.result()
    print(f"{answers.count(False)} of {len(answers)} requests lost")
    assert all(answers)
    assert dev.until("the managers to answer", state) == before


@pytest.mark.parametrize("link", [SlowLink(), FAR, THIN], ids=["control", "far", "thin"])
def test_a_large_config_is_stored_without_an_election(
    dev: SeveralManagers, link: SlowLink, tmp_path: Path
) -> None:
    (file := tmp_path / "large").write_bytes(os.urandom(900_000))
    with slowed(dev.paths, MANAGERS, link), undisturbed(dev):
        dev.covey("config", "create", "large", str(file), node=dev.followers()[0], timeout_s=120)
        dev.until("all to have it", lambda: {each.behind_entries for each in dev.managers().values()} == {0})
    dev.covey("config", "rm", "large")


def test_a_leader_with_the_only_slow_disk_hands_over(dev: SeveralManagers) -> None:
    old = dev.leader()
    with slow_syncs(dev.paths, [old], 3_000), undisturbed(dev, elections=True):
        dev.until("another leader", lambda: dev.writes() and dev.leader() != old)


def test_managers_with_slow_disks_keep_a_leader_and_elect_another(dev: SeveralManagers) -> None:
    def named() -> bool:
        assert dev.writes()
        shown = dev.covey("cluster", "status")
        return all(f"Node {node}: disk-slow" in shown for node in MANAGERS)

    with slow_syncs(dev.paths, MANAGERS, 3_000):
        with undisturbed(dev):
            dev.until("the disks to be named", named, 120)
        old, other = dev.leader(), dev.followers()[0]
        nodes.pause(dev.paths, old, "manager")
        try:
            dev.until(
                "another leader", lambda: queries.leader(dev.paths, other) in set(MANAGERS) - {old}, 120
            )
            dev.covey("service", "rm", "probe", node=other)
        finally:
            nodes.resume(dev.paths, old)
