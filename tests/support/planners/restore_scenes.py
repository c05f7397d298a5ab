"""The situations in which the tests run `covey restore`."""

from collections.abc import Awaitable, Callable
from itertools import count
from typing import NamedTuple

import pytest

from covey.errors import CoveyError, Unavailable
from covey.model.specs import Mount
from covey.v1.node_calls_pb2 import NodeCallRequest
from tests.support.planners.backup_clusters import POSTGRES
from tests.support.planners.data_cluster import mount, with_constraints
from tests.support.planners.restoring_cluster import RestoringCluster

BOTH = (mount("data"), mount("more"))
NEW = ("c", "new data", "new more")


def saved(*mounts: Mount, **dump: str) -> RestoringCluster:
    """The service `db` runs on c, has one round of backups, and has written since."""
    cluster = RestoringCluster()
    cluster.add("db", *mounts or BOTH, **dump)
    cluster.write_files("old")
    cluster.save()
    cluster.write_files("new")
    cluster.only("a", "b", "c")
    return cluster


def dumped() -> RestoringCluster:
    return saved(POSTGRES, backup_database="postgres")


async def after_a_restore() -> RestoringCluster:
    cluster = saved()
    await cluster.command("db", "backup")
    cluster.write_files("later")
    return cluster


async def after_a_return() -> RestoringCluster:
    """The service has gone on from its backups on a. Then c has returned, and has its last files in the trash."""
    cluster = saved()
    cluster.lose("c")
    await cluster.command()
    cluster.write_files("later")
    cluster.bring_back("c")
    return cluster


class Scene(NamedTuple):
    cluster: RestoringCluster
    copies: tuple[str, ...]
    restored: tuple[str, ...]


async def from_backups() -> Scene:
    return Scene(saved(), ("00000001",), ("c", "backup 1", "backup 2"))


async def from_a_dump() -> Scene:
    return Scene(dumped(), ("backup",), ("c", "dump 1"))


async def from_a_standby() -> Scene:
    cluster = saved()
    cluster.keep_standby("b", "data", "more")
    return Scene(cluster, ("standby",), ("b", "standby of data", "standby of more"))


async def from_replaced_files() -> Scene:
    cluster = await after_a_restore()
    return Scene(cluster, (cluster.entry_with("new data"), cluster.entry_with("new more")), NEW)


async def from_another_trash() -> Scene:
    return Scene(await after_a_return(), ("c",), NEW)


async def from_a_node_that_cannot_run_it() -> Scene:
    cluster = await after_a_return()
    cluster.update("svc-db", lambda spec: with_constraints(spec, "node.hostname!=c"))
    cluster.settle()
    return Scene(cluster, ("c",), ("a", *NEW[1:]))


async def lost_with_backups() -> Scene:
    cluster = saved()
    cluster.lose("c")
    return Scene(cluster, (), ("a", "backup 1", "backup 2"))


async def lost_with_a_dump() -> Scene:
    cluster = dumped()
    cluster.lose("c")
    return Scene(cluster, (), ("a", "dump 1"))


async def lost_with_one_standby() -> Scene:
    cluster = saved()
    cluster.keep_standby("b", "data")
    cluster.lose("c")
    return Scene(cluster, (), ("b", "standby of data", "backup 2"))


async def lost_again() -> Scene:
    """The files in the trash are newer than the backups."""
    cluster = await after_a_return()
    cluster.lose("a")
    return Scene(cluster, ("c",), NEW)


SCENES = (
    *(from_backups, from_a_dump, from_a_standby, from_replaced_files, from_another_trash),
    *(from_a_node_that_cannot_run_it, lost_with_backups, lost_with_a_dump, lost_with_one_standby, lost_again),
)
MakeScene = Callable[[], Awaitable[Scene]]


def failing(kind: str, number: int, error: CoveyError) -> Callable[[NodeCallRequest], CoveyError | None]:
    calls = count(1)
    return lambda request: error if request.WhichOneof("kind") == kind and next(calls) == number else None


async def half_restored() -> RestoringCluster:
    cluster = saved()
    cluster.refuses = failing("load_backup", 2, Unavailable("silent"))
    with pytest.raises(Unavailable):
        await cluster.command("db", "backup")
    return cluster
