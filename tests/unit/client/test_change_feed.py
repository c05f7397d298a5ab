"""The change feed is followed from one connection to the next."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import aclosing
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest

from covey.client.change_feed import Changes, follow_changes
from covey.client.cluster import ClusterClient
from covey.client.host import Host
from covey.errors import CoveyError, NotFound, Unavailable
from covey.model.objects import ClusterVersion
from covey.v1 import control_pb2 as pb
from covey.v1 import objects_pb2
from covey.wire.control_service import ControlService
from covey.wire.method import Caller, bind
from covey.wire.server import serve_unix
from covey.wire.services import all_methods
from tests.support.runs.leftovers import prefix

SILENCE = "silence"


async def follow(*endings: CoveyError | str | None) -> list[int | str | None]:
    """Return the versions and the ends of feeds that send the next two versions, and then end in these ways."""
    left, seen = list(endings), list[int | str | None]()

    async def feed(request: pb.WatchChangesRequest, caller: Caller) -> AsyncIterator[pb.WatchChangesResponse]:
        ending = left.pop(0)
        for step in (1, 2):
            yield pb.WatchChangesResponse(
                version=objects_pb2.ClusterVersion(index=request.after.index + step)
            )
        yield pb.WatchChangesResponse()  # has no version, like all pages of a commit but the last
        if isinstance(ending, CoveyError):
            raise ending
        if ending == SILENCE:
            await asyncio.sleep(60)

    async def watch(cluster: ClusterClient, after: ClusterVersion | None) -> Changes:
        return cluster.watch_changes(after)

    async def retry(error: CoveyError | None) -> bool:
        if isinstance(error, NotFound):
            raise error
        seen.append(error and str(error))
        return bool(left)

    methods: list[Any] = [
        each for each in all_methods() if each.service == ControlService.watch_changes.service
    ]
    with TemporaryDirectory(prefix=f"{prefix()}-") as folder:
        host = Host(Path(folder) / "covey.sock")
        server = await serve_unix(host.manager_socket, [bind(each, feed) for each in methods])
        try:
            changes = follow_changes(lambda: host, watch, retry, 2 if SILENCE in endings else None)
            async with asyncio.timeout(30), aclosing(changes):
                async for change in changes:
                    seen += [change.version.index] if change.version else []
        finally:
            await server.stop()
    return seen


def test_a_feed_is_resumed_after_its_last_version_however_it_ended() -> None:
    seen = asyncio.run(follow(Unavailable("stopping"), None, SILENCE, None))
    assert seen == [
        1,
        2,
        "stopping",
        3,
        4,
        None,
        5,
        6,
        "the manager's change feed has stopped responding",
        7,
        8,
        None,
    ]


def test_an_error_that_is_not_retried_reaches_the_reader() -> None:
    with pytest.raises(NotFound, match="gone"):
        asyncio.run(follow(NotFound("gone"), None))
