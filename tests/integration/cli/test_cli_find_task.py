"""Tests how commands find the task that somebody means, with a real control API."""

import asyncio
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from cli.find_task import find_task
from covey.client.cluster import connect
from covey.client.host import Host
from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.model.objects import Task
from tests.support.commands.cli_command import covey
from tests.support.commands.fake_cluster import FakeCluster
from tests.support.runs.leftovers import prefix


@pytest.fixture(scope="module")
def fake_cluster() -> Iterator[FakeCluster]:
    with TemporaryDirectory(prefix=f"{prefix()}-find-") as folder, FakeCluster(Path(folder)) as made:
        for name, *options in (
            ("web", "--replicas", "3"),
            ("agent", "--mode", "global"),
            ("idle", "--replicas", "0"),
        ):
            covey(made, "service", "create", "--name", name, *options, "nginx:1")
        covey(made, "service", "create", "-d", "--name", "bad", "--restart-condition", "none", "broken:1")
        yield made


def find(cluster: FakeCluster, text: str, ended: bool = False) -> Task:
    async def work() -> Task:
        async with connect(Host.parse(cluster.host)) as client:
            return await find_task(client, text, ended=ended)

    return asyncio.run(work())


def test_a_task_is_found_by_each_of_its_names(fake_cluster: FakeCluster) -> None:
    second = find(fake_cluster, "web.2")
    assert second.slot == 2
    for text in (second.id, second.id[:12], f"web.2.{second.id}", f"web.2.{second.id[:8]}"):
        assert find(fake_cluster, text).id == second.id
    assert find(fake_cluster, "web").slot == 1
    on_worker = find(fake_cluster, "agent.w1")
    assert on_worker.node_id == "w1".ljust(25, "0")
    for text in (f"agent.{on_worker.node_id}", f"agent.{on_worker.node_id}.{on_worker.id}"):
        assert find(fake_cluster, text).id == on_worker.id


@pytest.mark.campaign
def test_what_is_not_there_or_does_not_run_is_refused_with_a_remedy(fake_cluster: FakeCluster) -> None:
    for text in ("nosuch", "", ".1", "nosuch.1", "web.9", "web.1.zzzz", "agent.nosuch", "web.2.3.4"):
        with pytest.raises(NotFound, match=r"`covey .* ls`|`covey service ps web`"):
            find(fake_cluster, text)
    covey(fake_cluster, "service", "update", "--force", "web")  # each slot has two tasks now
    with pytest.raises(InvalidArgument, match=r"task 'web\.1\.' is ambiguous: .*; use the full id"):
        find(fake_cluster, "web.1.")
    with pytest.raises(FailedPrecondition, match="service idle has no running task; `covey service ps idle`"):
        find(fake_cluster, "idle")
    bad = covey(fake_cluster, "service", "ps", "-q", "bad")[0].strip()
    with pytest.raises(FailedPrecondition, match=r"it is failed \(it is broken\)"):
        find(fake_cluster, bad)
    assert find(fake_cluster, "bad", ended=True).id == find(fake_cluster, bad, ended=True).id
