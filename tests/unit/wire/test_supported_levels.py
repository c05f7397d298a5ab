"""Commands and clusters that are too old for each other, over a real socket."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

from covey.client.supported_cluster import refusing_old_cluster
from covey.errors import FailedPrecondition, InvalidArgument
from covey.feature_level import FEATURE_LEVEL, OLDEST_LEVEL
from covey.supported_releases import release_of
from covey.v1 import backups_pb2
from covey.v1 import control_pb2 as pb
from covey.wire import server
from covey.wire.channel import Channel, connect_unix
from covey.wire.metadata import LEVEL, Metadata
from covey.wire.method import BoundMethod, Caller, Method, Unary
from covey.wire.services import BackupsService, ControlService, all_methods

OLD = OLDEST_LEVEL - 1


@asynccontextmanager
async def manager(folder: Path, level: int, served: list[str]) -> AsyncIterator[Channel]:
    """A manager of `level` that answers every call, and notes its name."""
    node = {"description": {"hostname": "m1", "engine_version": "1", "feature_level": level}}
    answers: dict[str, Any] = {
        "GetCluster": {"cluster": {"feature_level": level}},
        "ListNodes": {"nodes": [node]},
    }

    def binding(method: Method[Any, Any]) -> BoundMethod:
        async def one(request: Any, caller: Caller) -> Any:
            served.append(method.name)
            return method.response(**answers.get(method.name, {}))

        async def many(request: Any, caller: Caller) -> AsyncIterator[Any]:
            yield await one(request, caller)

        return BoundMethod(method, one if isinstance(method, Unary) else many)

    methods = [each for each in all_methods() if each.service in (ControlService.name, BackupsService.name)]
    serving = await server.serve_unix(folder / "s", [binding(each) for each in methods])
    try:
        async with connect_unix(folder / "s") as channel:
            yield channel
    finally:
        await serving.stop(0)


@pytest.mark.parametrize("level", [0, 4, OLD, OLDEST_LEVEL, FEATURE_LEVEL + 1])
def test_a_command_that_tells_an_old_level_is_refused(tmp_path: Path, level: int) -> None:
    async def story() -> None:
        async with manager(tmp_path, FEATURE_LEVEL, served := []) as channel:
            telling = channel.with_metadata(Metadata(((LEVEL, str(level)),)))
            outcomes = await asyncio.gather(
                channel.call(ControlService.update_service, pb.UpdateServiceRequest(feature_level=level)),
                telling.call(ControlService.remove_service, pb.RemoveServiceRequest()),
                return_exceptions=True,
            )
        refusals = [str(each) for each in outcomes if isinstance(each, FailedPrecondition)]
        assert (len(refusals), len(served)) == ((2, 0) if level in (4, OLD) else (0, 2))
        assert all(f"this command is Covey {release_of(level)}" in each for each in refusals)

    asyncio.run(story())


def test_a_level_that_is_no_number_is_refused(tmp_path: Path) -> None:
    async def story() -> None:
        async with manager(tmp_path, FEATURE_LEVEL, []) as channel:
            telling = channel.with_metadata(Metadata(((LEVEL, "new"),)))
            with pytest.raises(InvalidArgument, match="covey-level is 'new'"):
                await telling.call(ControlService.get_cluster, pb.GetClusterRequest())

    asyncio.run(story())


def test_an_old_cluster_gets_reads_and_backups_but_no_change(tmp_path: Path) -> None:
    async def story() -> None:
        async with manager(tmp_path, OLD, served := []) as plain:
            channel = refusing_old_cluster(plain).with_metadata(Metadata())
            await channel.call(ControlService.get_unlock_key, pb.GetUnlockKeyRequest())
            await channel.call(BackupsService.run_backups, backups_pb2.RunBackupsRequest())
            assert [each async for each in channel.stream(ControlService.backup, pb.BackupRequest())]
            assert served == ["GetUnlockKey", "RunBackups", "Backup"]
            with pytest.raises(FailedPrecondition, match=rf"m1 \({release_of(OLD)}\).*--together"):
                await channel.call(ControlService.create_service, pb.CreateServiceRequest())
            with pytest.raises(FailedPrecondition, match="Nothing was changed"):
                await anext(
                    channel.stream(BackupsService.restore_backups, backups_pb2.RestoreBackupsRequest())
                )
            assert set(served[3:]) == {"GetCluster", "ListNodes"}

    asyncio.run(story())


def test_a_supported_cluster_is_asked_once(tmp_path: Path) -> None:
    async def story() -> None:
        async with manager(tmp_path, OLDEST_LEVEL, served := []) as plain:
            channel = refusing_old_cluster(plain)
            for _ in range(2):
                await channel.call(ControlService.create_service, pb.CreateServiceRequest())
        assert served == ["GetCluster", "CreateService", "CreateService"]

    asyncio.run(story())
