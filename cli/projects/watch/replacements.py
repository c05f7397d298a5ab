"""Restarts and rebuilds the services of a project."""

import asyncio
import sys
from contextlib import suppress
from functools import partial

from click import echo
from msgspec.structs import replace

from cli.app import print_error, print_notes, print_warnings
from covey.client.cluster import ClusterClient
from covey.client.cluster_images import ClusterImages
from covey.client.retry import retry_on_conflict
from covey.errors import CoveyError, NotFound
from covey.io.waiting import Broadcast, within
from covey.model.images import reference
from covey.model.states import PullPolicy
from covey.wire.channel import Channel

from ..project import ComposeProject
from .changes import Replacement, ServiceChanges

_END_TIMEOUT_S = 15.0  # longer than `compose build` waits for its builder to end


class Replacements:
    """Replaces the tasks of services when their changes ask for it. Only the image is changed, never a setting."""

    def __init__(self, project: ComposeProject, channel: Channel, cluster: ClusterClient) -> None:
        self._project, self._channel, self._cluster = project, channel, cluster
        self._building = asyncio.Lock()

    async def follow(self, key: str, changes: ServiceChanges, changed: Broadcast) -> None:
        """Act on the changes of a service, until cancelled. What changes during a build leads to one more."""
        while True:
            woken, wanted = changed.next, changes.take_replacement()
            if wanted != Replacement():
                try:
                    await self._replace(key, wanted)
                except CoveyError as error:
                    print_error(f"the tasks of {key} were not replaced: {error}")
            await woken.wait()

    async def _replace(self, key: str, wanted: Replacement) -> None:
        is_built = wanted.rebuilds and await self._build(key)
        if is_built or wanted.restarts:
            await retry_on_conflict(partial(self._update, key, is_built=is_built, restarts=wanted.restarts))

    async def _build(self, key: str) -> bool:
        """Run `compose build` as a process of its own, so that syncs go on and the build can be ended at any point."""
        arguments, input = self._project.command_line()
        async with self._building:
            echo(f"Rebuilding {key}", err=True)
            process = await asyncio.create_subprocess_exec(
                *(sys.executable, "-P", "-m", "cli", *arguments, "build", "--", key),
                stdin=asyncio.subprocess.PIPE,
                stdout=sys.stderr,
                start_new_session=True,  # Ctrl-C reaches it once, from here
            )
            try:
                await process.communicate(input or b"\n")
            finally:
                await _end(process)
        if process.returncode:
            print_error(
                f"the rebuild of {key} failed, so it keeps its image; it is retried on the next change"
            )
        return not process.returncode

    async def _update(self, key: str, *, is_built: bool, restarts: bool) -> None:
        detail = await self._cluster.get_service(f"{self._project.name}_{key}")
        service, spec = detail.service, detail.revision.spec
        container = spec.task.container
        if is_built and (digest := await self._digest(container.image)) != container.image_digest:
            container = replace(container, image_digest=digest, pull=PullPolicy.MISSING, registry_auth=None)
        elif service.stopped or not restarts:
            print_notes(
                [f"{key} was not updated: {'it is stopped' if service.stopped else 'its image is the same'}"]
            )
            return
        wanted = replace(spec, task=replace(spec.task, container=container))
        print_warnings(
            await self._cluster.update_service(service.id, service.meta.version, wanted, force=wanted == spec)
        )
        echo(f"Restarting {key}" if wanted == spec else f"Updating {key} to its new image", err=True)

    async def _digest(self, image: str) -> str:
        name = reference.parse(image).familiar
        for each in await ClusterImages(self._channel).list():
            if name in each.image.names:
                return each.image.id
        raise NotFound(
            f"the cluster has no image {name}; if the files name another one now, run the command again"
        )


async def _end(process: asyncio.subprocess.Process) -> None:
    """End a build that still runs. On SIGTERM it ends its builder and removes its files."""
    with suppress(ProcessLookupError):
        if process.returncode is None:
            process.terminate()
            if not await within(_END_TIMEOUT_S, process.wait()):
                process.kill()
    await process.wait()
