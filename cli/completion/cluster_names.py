"""Asks the cluster for names while somebody waits at a prompt: with a time limit, with no message and no question.

The call runs in a child process with a session of its own. So neither ssh nor its jump hosts have a terminal to ask on,
and whatever hangs can be killed.
"""

import asyncio
import hashlib
import multiprocessing
import os
import re
import signal
import time
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from multiprocessing.connection import Connection
from pathlib import Path

from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host, Staleness
from covey.client.ssh_tunnel import never_prompt
from covey.io.collector import resume_collections
from covey.model.names import node_name
from covey.model.stacks import stack_of
from covey.model.states import FileKind
from covey.wire.channel import load_grpc

from . import COMPLETION_VARIABLE

_TIMEOUT_S = 2.0
_SSH_TIMEOUT_S = 5.0  # for a login, or two with sudo, and the start of `covey` over there
_CLEANUP_TIMEOUT_S = 0.3  # after those, to end ssh and remove its socket
_SSH_CACHE_S = 15.0

_PLAIN_NAME = re.compile(
    r"\w[\w.-]*", re.ASCII
)  # a node chooses its own name, and bash inserts it without quotes


def cluster_names(host: Host, kinds: Sequence[str]) -> list[str]:
    """Return the sorted names of the objects of these kinds; none if the cluster does not answer in time."""
    by_ssh = host.remote is not None and not host.remote.is_tcp
    lines = _ask_by_ssh(host, kinds) if by_ssh else _ask(host, kinds, _TIMEOUT_S)
    return sorted({name for name in lines.splitlines() if _PLAIN_NAME.fullmatch(name)})


def _ask_by_ssh(host: Host, kinds: Sequence[str]) -> str:
    """Reuse a recent answer, or failure. With a login for each Tab, `ufw limit ssh` would soon lock the user out."""
    folder = Path(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache"), "covey", "completion")
    file = folder / hashlib.sha256(f"{host.remote!r} {kinds}".encode()).hexdigest()
    with suppress(OSError):
        if abs(time.time() - file.stat().st_mtime) < _SSH_CACHE_S:
            return file.read_text(errors="replace")
    lines = _ask(host, kinds, _SSH_TIMEOUT_S)
    with suppress(OSError):
        folder.mkdir(0o700, parents=True, exist_ok=True)
        file.write_text(lines, errors="replace")
    return lines


def _ask(host: Host, kinds: Sequence[str], timeout_s: float) -> str:
    # A new interpreter would import the client again. A fork is safe: there is no thread or connection yet.
    load_grpc()
    processes = multiprocessing.get_context("fork")
    reader, writer = processes.Pipe(duplex=False)
    child = processes.Process(target=_child, args=(host, kinds, timeout_s, writer))
    with writer:
        child.start()
    assert child.pid is not None
    lines = None
    try:
        with reader, suppress(EOFError):
            if reader.poll(timeout_s + _CLEANUP_TIMEOUT_S):
                lines = reader.recv_bytes().decode()
    finally:
        child.kill()
        if lines is None:  # after an answer, what is left belongs to the user's own ControlPersist
            with suppress(ProcessLookupError, PermissionError):
                os.killpg(child.pid, signal.SIGKILL)
    return lines or ""


def _child(host: Host, kinds: Sequence[str], timeout_s: float, writer: Connection) -> None:
    """Send the names. Any error ends the process unseen, which closes the pipe."""
    os.setsid()
    nowhere = os.open(os.devnull, os.O_RDWR)
    for descriptor in (0, 1, 2):
        os.dup2(nowhere, descriptor)
    os.environ.pop(COMPLETION_VARIABLE, None)
    os.environ["SSH_ASKPASS_REQUIRE"] = "never"
    never_prompt()
    resume_collections()

    async def read() -> list[str]:
        # Stale reads need no quorum, and who repairs a cluster wants the names of its nodes.
        async with asyncio.timeout(timeout_s), connect(replace(host, stale=Staleness())) as cluster:
            return [name for kind in kinds for name in await _names(cluster, kind)]

    if host.remote is None:
        host.check_manager()  # `connect` would wait for one that starts
    writer.send_bytes("\n".join(asyncio.run(read())).encode())


async def _names(cluster: ClusterClient, kind: str) -> Iterable[str]:
    match kind:
        case "service":
            return await cluster.service_names()
        case "node":
            return [node_name(each) for each in await cluster.nodes()]
        case "stack":
            return [stack_of(each.revision.spec.labels) for each in await cluster.services()]
        case "network":
            return [each.spec.name for each in await cluster.networks()]
        case "one-off":
            from covey.client.one_offs import OneOffs  # here, because the other kinds need none of it

            return [each.spec.name for each in await OneOffs(cluster).list()]
        case _:
            return [each.spec.name for each in await cluster.files(FileKind[kind.upper()])]
