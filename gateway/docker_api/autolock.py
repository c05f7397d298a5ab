"""`docker swarm unlock` and `unlock-key`."""

# shell: asks coveyd and the manager

import asyncio
import logging

from aiohttp import web

from covey.client.cluster import connect
from covey.client.daemon import DaemonInfo, connect_daemon
from covey.client.host import Host
from covey.docker_json.parse import decode
from covey.docker_json.parse.swarm import DockerSwarmUnlock
from covey.errors import AlreadyExists, CoveyError, FailedPrecondition, Unavailable
from covey.io import call_errors

from .changes import DockerAnswer
from .errors import WrongState
from .http_answers import json_answer

LOCKED = "Swarm is encrypted and needs to be unlocked before it can be used; run `docker swarm unlock` on this host"
"""Scripts look for the first words, which are Docker's."""

log = logging.getLogger(__name__)


async def unlock(host: Host, found: DaemonInfo, body: bytes) -> DockerAnswer:
    """Unlock this manager. As with Docker: 400 for what is no key, 401 for a wrong one, 409 if it is not locked."""
    if not found.node_id:
        raise Unavailable(found.problem or "This node is not part of a swarm")
    try:
        async with connect_daemon(host) as daemon:
            await daemon.unlock(decode(body, DockerSwarmUnlock).UnlockKey)
    except AlreadyExists as error:
        raise WrongState("swarm is not locked") from error
    except FailedPrecondition as error:
        raise Unavailable(str(error)) from error
    return DockerAnswer()


async def send_unlock_key(request: web.BaseRequest, host: Host) -> web.StreamResponse:
    """Send the unlock key, and only then have the managers use it: Docker's clients do not confirm a key."""
    async with connect(host) as cluster:
        key = await cluster.unlock_key() if (await cluster.cluster()).spec.autolock else ""
    response = json_answer(200, {"UnlockKey": key})
    await response.prepare(request)
    await response.write_eof()
    if key:
        await call_errors.shielded("confirming the unlock key", asyncio.create_task(_confirm(host, key)))
    return response


async def _confirm(host: Host, key: str) -> None:
    try:
        async with connect(host) as cluster:
            await cluster.confirm_unlock_key(key)
    except CoveyError as error:
        log.warning("the managers may not use the unlock key that a client was sent: %s", error)
