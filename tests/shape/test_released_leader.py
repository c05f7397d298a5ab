"""A leader goes on with what each release stored, and with each restored backup, while an old node is down.

It has the real store, dispatcher and planners, but not the parts that would reach out to the stored addresses.
"""

import asyncio
import json
import shutil
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from random import Random
from typing import Any, NoReturn

import msgspec
import pytest
from msgspec.structs import replace

from covey.derived.bindings import bound_mounts
from covey.feature_level import FEATURE_LEVEL, OLDEST_LEVEL
from covey.io.waiting import cancel_and_wait
from covey.model.cluster import bootstrap
from covey.model.objects import (
    KINDS,
    ClientCertificate,
    Cluster,
    ClusterVersion,
    Node,
    Revision,
    Task,
    Volume,
    VolumeLocation,
)
from covey.model.reasons import NodeReason, TaskReason
from covey.model.states import NodeState
from covey.model.volumes import local_mounts
from covey.statemachine import Tick
from covey.version import VERSION
from manager.backups.runner import open_archive
from manager.control.stacks.follow_ups import FollowUps
from manager.dispatcher.dispatcher import Dispatcher
from manager.dispatcher.events import Registered, WriteNode
from manager.dispatcher.node_writes import write_node
from manager.feature_levels import FeatureLevels
from manager.group.bootstrap import StartNewCluster
from manager.group.bootstrap.content import restored_content
from manager.group.bootstrap.initial_content import write_initial_content
from manager.leader.leader import Leader
from manager.leader.planning_loop import lead
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.store import Store
from tests.compat.reading import RELEASES, STORED, differences
from tests.support.store.store_alone import open_alone
from tests.support.waiting import until

PLANNED = ("Task", "Endpoint")
"""The kinds that a leader replaces when a node is down."""
MOVING = {
    "Cluster": {"feature_level", "epoch"},
    "SpareCopy": {"source_id", "pinned_for"},
    "Node": {"status", "description"},
    "Service": {"schedule", "update_status", "left_files", "lost_data"},
}
"""The fields that follow events and the clock, or that the migration of volumes changes."""
WAITS_FOR_DATA = {TaskReason.AWAITS_DATA, TaskReason.AWAITS_DATA_FOREVER}


def node_named(store: Store, name: str) -> Node:
    return next(node for node in store.all(Node) if node.description.hostname == name)


async def ask_nobody(address: str, local: bool) -> NoReturn:
    raise AssertionError(f"there is no manager at {address}")


async def opened(folder: Path, state: Path, *, is_restored: bool) -> Store:
    config = json.loads((folder / "run/node.json").read_text())
    if not is_restored:
        return await open_alone(shutil.copytree(folder / "state", state), config["cluster_id"])
    objects = open_archive(folder / "cluster.backup").objects()
    (cluster,) = (each for each in objects if isinstance(each, Cluster))
    content = restored_content(cluster, objects, config["node_id"], "m1", time.time_ns())
    store = await open_alone(state, cluster.id)
    bootstrap.path_in(state).touch()
    await store.barrier()
    await write_initial_content(store, state, StartNewCluster(content))
    return store


@asynccontextmanager
async def leading(store: Store) -> AsyncIterator[None]:
    """Lead until m1's new agent has connected, w1 is down, and all that follows is planned."""
    await store.barrier()
    m1, planners = node_named(store, "m1"), list[Leader]()
    levels = FeatureLevels(store, m1.id, tuple, ask_nobody)
    await levels.reach_oldest()
    assert get_cluster(store).feature_level >= OLDEST_LEVEL
    dispatcher = Dispatcher(store, tuple, 4789)
    planning = lead(store, Random(1), planners.append, dispatcher.boot_id_of, follow_ups=FollowUps(Random(1)))
    async with asyncio.TaskGroup() as parts:
        running = [parts.create_task(each) for each in (dispatcher.run(), planning)]
        await levels.run()
        upgraded = replace(m1.description, feature_level=FEATURE_LEVEL, engine_version=VERSION)
        dispatcher.open("s")
        await dispatcher.register(Registered("s", m1.id, m1.status.address, upgraded, ClusterVersion()))
        await until(lambda: node_named(store, "m1").description.engine_version == VERSION)
        down = WriteNode(node_named(store, "w1").id, NodeState.DOWN, "silent", reason=NodeReason.NO_HEARTBEAT)
        await store.update(lambda draft: write_node(draft, down, time.time_ns()))
        await until(lambda: bool(planners) and has_replaced_a_task(store, down.node_id))
        await until(lambda: not Leader(store, Random(1), 0, time.time_ns).step(Tick(0)))
        yield
        await cancel_and_wait(*running)


def has_replaced_a_task(store: Store, node_id: str) -> bool:
    return any(task.node_id == node_id and not task.desired_state.wants_up for task in store.all(Task))


def lasting(objects: dict[str, dict[str, Any]]) -> dict[str, Any]:
    return {
        kind: {
            id: {key: value for key, value in each.items() if key not in {"meta", *MOVING.get(kind, ())}}
            for id, each in rows.items()
        }
        for kind, rows in objects.items()
        if kind not in PLANNED
    }


def check_volumes(store: Store, copies: list[dict[str, Any]], waiting: list[Task]) -> None:
    """Each copy is a volume, with its lineage as id. Every task is at the homes of its volumes."""
    volumes = {(each.home, each.name): each for each in store.all(Volume)}
    for copy in copies:
        volume = volumes[copy["node_id"], copy["name"]]
        assert volume.id == copy.get("lineage", volume.id)
        assert volume.is_written >= copy.get("used", False)
    for task in (each for each in store.all(Task) if each.node_id and each.desired_state.wants_up):
        revision = store.get(Revision, task.revision_id)
        assert revision is not None
        homes = {each.volume.home for each in bound_mounts(store, revision.spec, task)}
        assert homes == {task.node_id} if task in waiting else homes <= {task.node_id}


def add_pipeline(draft: Draft) -> None:
    cluster = get_cluster(draft)
    draft.put(replace(cluster, client_certificates=(ClientCertificate(serial="1", name="ci", stack="blog"),)))


@pytest.mark.parametrize("is_restored", [False, True], ids=["stored", "restored"])
@pytest.mark.parametrize("release", RELEASES)
def test_a_leader_loses_nothing(release: str, is_restored: bool, tmp_path: Path) -> None:
    before = json.loads((STORED / release / "contents.json").read_text())["objects"]
    copies = [each for each in before.pop("VolumeLocation", {}).values() if "standby" not in each]
    for each in before["Cluster"].values():
        if each["spec"].get("data_wait") == {}:  # the default, which is no longer stored
            del each["spec"]["data_wait"]
    if is_restored:
        before.pop("SwitchRecord", None)  # a restored cluster makes no switch that was confirmed earlier

    async def story() -> None:
        store = await opened(STORED / release, tmp_path / "state", is_restored=is_restored)
        try:
            old = node_named(store, "w1")
            bound = [
                task.id
                for task in store.all(Task)
                if task.node_id == old.id and task.slot and task.desired_state.wants_up
                if (revision := store.get(Revision, task.revision_id)) and local_mounts(revision.spec)
            ]
            assert bound or old.description.feature_level == 1, "0.1.0 stored only a global service with data"
            async with leading(store):
                after = {kind.__name__: {each.id: each for each in store.all(kind)} for kind in KINDS}
                assert not list(differences(lasting(before), json.loads(msgspec.json.encode(after)), ""))
                cluster, down = get_cluster(store), node_named(store, "w1")
                assert (cluster.feature_level, cluster.is_paused) == (FEATURE_LEVEL, is_restored)
                assert down.description == old.description, "its level says what it has reported"
                assert down.status.reason == NodeReason.NO_HEARTBEAT
                assert {after["Task"][id].status.reason for id in bound} <= WAITS_FOR_DATA
                assert (cluster.volumes_migrated, store.count(VolumeLocation)) == (True, 0)
                check_volumes(store, copies, [after["Task"][id] for id in bound])
                await store.update(add_pipeline)
                assert [each.stack for each in get_cluster(store).client_certificates] == ["blog"]
        finally:
            await store.close()

    asyncio.run(story())
