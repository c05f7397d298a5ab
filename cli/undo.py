"""Prints how to undo what a removing command has done."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from click import echo

from covey.client.all_nodes import ask_nodes
from covey.client.cluster import ClusterClient
from covey.client.volume_removal import RemovedFiles, VolumeRemoval, files_from
from covey.errors import CoveyError
from covey.model.states import NodeState
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.trash_pb2 import PreviewTrash
from covey.wording.trash import undo_notes

from .app import print_error, print_notes

_PREVIEW_S = 3.0
_PREVIEW_NODES_MAX = 16


@contextmanager
def undo_note() -> Iterator[list[RemovedFiles]]:
    """Yield a list for what the block removes. The note is printed at its end, also if some removals have failed."""
    entries = list[RemovedFiles]()
    try:
        yield entries
    finally:
        print_notes(undo_notes(entries))


def print_removal(part: VolumeRemoval, files: list[RemovedFiles], said: str = "") -> None:
    """Print the errors of a removal, and the removed volumes after `said`. Adds to `files`, for `undo_note`."""
    files += part.files
    for node, error in part.errors:
        print_error(f"{node}: {error}" if node else error)
    for name in dict.fromkeys(each.name for each in part.removed):
        echo(said + name)
    print_notes(part.notes)


async def preview_removal(
    cluster: ClusterClient, service_id: str, *, volumes: bool = False
) -> list[RemovedFiles]:
    """Ask the nodes of a service what will become of its containers' files, as they remove these in the background.

    Nothing is promised for a node that does not answer, and that must not prevent the removal.
    """
    request = NodeCallRequest(preview_trash=PreviewTrash(service_ids=[service_id], volumes=volumes))
    found = list[RemovedFiles]()
    with suppress(CoveyError, TimeoutError):
        async with asyncio.timeout(_PREVIEW_S):
            ids = {each.node_id for each in await cluster.tasks(service_id=service_id)} - {""}
            nodes = [
                e
                for e in (await cluster.nodes() if ids else ())
                if e.id in ids and e.status.state is NodeState.READY
            ]
            await ask_nodes(
                cluster.channel,
                nodes[:_PREVIEW_NODES_MAX],
                request,
                lambda answer: found.extend(
                    files_from(entry) for each in answer.responses for entry in each.trash.entries
                ),
            )
    return found
