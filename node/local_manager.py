"""Calls the manager on this host, over its local socket."""

# shell: asks the manager on this host until something holds

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable
from pathlib import Path

from msgspec.structs import replace

from covey import limits
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.views import ClusterStatus, ManagerStatus
from covey.errors import Conflict, CoveyError, FailedPrecondition, Unavailable
from covey.model.states import NodeRole

from .processes import Processes
from .supervisor import ChildState

log = logging.getLogger(__name__)

MAJORITY_WAIT_S = 8.0  # for a manager that has started to find the others, and for an election

_UNDOES = "see the log of coveyd; `covey leave --force` undoes this"


async def wait_answering(run: Path, processes: Processes) -> None:
    """Wait until the manager of a new cluster accepts connections. Raises `Unavailable` with its error if it exits.

    A slow host may need minutes, so it is waited for as long as its first process lives.
    """
    what = "the cluster was created, but its manager does not answer"
    bounds_ms = (limits.manager_ready_ms, limits.manager_starting_ms)
    await _until(lambda: _listens(run), what, processes, *bounds_ms)


async def wait_log_open(run: Path, processes: Processes) -> None:
    """Wait until the manager has opened its log in etcd: before that it may listen only to say why it cannot."""

    async def serves() -> bool:
        return bool((await status(run, local=True)).answered_by)

    what = "the cluster was created, but its manager cannot use etcd"
    await _until(serves, what, processes, limits.manager_joined_ms)


async def wait_voting(run: Path, processes: Processes, node_id: str) -> None:
    """Wait until a manager that has just joined can vote."""
    seen = "it does not answer yet"

    async def votes() -> bool:
        nonlocal seen
        answer = await status(run, local=True)
        own = _own(answer, node_id)
        why = "".join(f" ({sentence})" for sentence in answer.advice[:1])
        seen = f"it is not a member yet{why}" if own is None else "it is still fetching the cluster state"
        return own is not None and own.voter

    try:
        await _until(votes, "", processes, limits.manager_joined_ms)
    except Unavailable as error:
        raise Unavailable(
            f"this host has joined as a manager, but {seen}{error}; this continues in the background: "
            "`covey cluster status` shows the progress, and `covey leave --force` undoes it"
        ) from error


async def wait_only_manager(run: Path, processes: Processes, node_id: str, order: Path) -> None:
    """Wait until a manager that continues alone is the leader. Deleting the file `order` is its last step."""

    def done() -> bool:
        return not order.exists()

    async def leads() -> bool:
        own = _own(await status(run, local=True), node_id)
        return done() and own is not None and own.leader

    what = "this manager is becoming the only one, but it is not ready yet"
    await _until(leads, what, processes, limits.manager_joined_ms)


async def wait_known_at(run: Path, processes: Processes, node_id: str, address: str) -> bool:
    """Wait until the managers know the new address of this one. Returns False if it finds no majority of them."""
    is_known, alone_since_s = False, None

    async def settled() -> bool:
        nonlocal is_known, alone_since_s
        answer = await status(run, local=True)
        own = _own(answer, node_id)
        is_known = own is not None and own.address == address
        alone_since_s = None if answer.has_quorum else alone_since_s or time.monotonic()
        return is_known or (alone_since_s is not None and time.monotonic() - alone_since_s > MAJORITY_WAIT_S)

    try:
        await _until(settled, "", processes, limits.manager_joined_ms)
    except Unavailable as error:
        raise Unavailable(
            f"the address was changed on this host, but the managers have not learned {address} yet{error}; check that "
            "they reach it. The log of coveyd has their answer"
        ) from error
    return is_known


async def status(run: Path, *, local: bool = False) -> ClusterStatus:
    """Return the status of the managers. With `local`, the manager on this host does not ask the others."""
    async with connect(Host(run / "covey.sock")) as cluster:
        return await cluster.status(local)


async def demote(run: Path, node_id: str) -> None:
    """Ask the managers to make this node a worker. Raises their error if they refuse."""
    async with connect(Host(run / "covey.sock")) as cluster:
        for _ in range(limits.conflict_retries_max):
            node = await cluster.get_node(node_id)
            if node.spec.role is NodeRole.WORKER:
                return
            try:
                spec = replace(node.spec, role=NodeRole.WORKER)
                await cluster.update_node(node_id, node.meta.version, spec)
            except Conflict:
                await asyncio.sleep(limits.conflict_retry_ms / 1000)
            else:
                return  # from now on, this manager may stop at any time
        raise Unavailable("this node is being changed by another request; try again")


def _own(answer: ClusterStatus, node_id: str) -> ManagerStatus | None:
    return next((manager for manager in answer.managers if manager.node_id == node_id), None)


async def _listens(run: Path) -> bool:
    _, writer = await asyncio.open_unix_connection(run / "manager.sock")
    writer.close()
    await writer.wait_closed()
    return True


def _starts_slowly(processes: Processes) -> bool:
    """Return whether the manager's process has run since its first start."""
    states = {child.name: (child.state, child.restarts) for child in processes.children()}
    return states.get("manager") == (ChildState.RUNNING, 0)


async def _until(
    condition: Callable[[], Awaitable[bool]],
    what: str,
    processes: Processes,
    timeout_ms: int,
    starting_ms: int = 0,
) -> None:
    """Repeat a check until it succeeds. Raises `Unavailable` with `what` this waited for, and the last error.

    After `timeout_ms` it is repeated until `starting_ms` while the manager's first process lives.
    """
    began, error_text, told = time.monotonic(), "", False
    while (waited_ms := (time.monotonic() - began) * 1000) < max(timeout_ms, starting_ms):
        if waited_ms >= timeout_ms:
            if not _starts_slowly(processes):
                break
            if not told:
                log.warning(
                    "the manager has not answered within %g s, but it runs: waiting for it", timeout_ms / 1000
                )
            told = True
        try:
            if await condition():
                return
            error_text = ""
        except (CoveyError, OSError) as error:
            error_text = str(error)
        await asyncio.sleep(0.05)
    reasons = [child.last_error for child in processes.children() if child.name == "manager"]
    why = "".join(reasons) or error_text or "reason unknown"
    raise Unavailable(f"{what} ({why}); {_UNDOES}" if what else f" ({why})")


def last_manager_error() -> FailedPrecondition:
    """Return the error for the last manager, which cannot leave its cluster like others."""
    return FailedPrecondition(
        "this node is the only manager: if it leaves, the cluster and all its services are "
        "lost; to do this, use `covey leave --force`"
    )
