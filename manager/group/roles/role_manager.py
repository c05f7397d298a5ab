"""Runs the planner on the leader, and carries out its steps, one change at a time."""

# shell: carries out the planner's steps on the leader, one at a time

import asyncio
import logging
from collections.abc import Callable, Coroutine
from typing import Any

from msgspec.structs import replace

from covey import limits
from covey.errors import CoveyError, NotLeader, Refused, Unavailable
from covey.io.waiting import aligned_s
from covey.model.objects import Node
from manager.store.draft import Draft
from manager.store.store import Store, Watch
from manager.store.watch_queue import Lagged

from . import quorum
from .planner import (
    MembershipChange,
    PromoteLearner,
    RemoveMember,
    RolePlan,
    SetRole,
    TransferLeadership,
    plan,
)
from .raft_group import RaftGroup, group_state

ROLES_CHECK_MS = 1_000
ROLES_CHECK_BUSY_MS = 150  # while a manager joins or leaves

log = logging.getLogger(__name__)


async def run_roles(store: Store, group: RaftGroup | None) -> None:
    """Keep roles and membership as desired, until cancelled or until the store is closed. For the leader.

    Without a group (etcd keeps the log) there are only roles.
    """
    while True:
        watch = store.watch()
        try:
            await _run(store, group, watch)
            return
        except Lagged:
            log.debug("too many changes at once; checking all nodes again")
        finally:
            watch.close()


async def _run(store: Store, group: RaftGroup | None, watch: Watch) -> None:
    logged: tuple[str, ...] = ()
    while True:
        role_plan = plan(store, group_state(group) if group is not None else None)
        if role_plan.waiting != logged:
            logged = role_plan.waiting
            for sentence in logged:
                log.info("%s", sentence)
        await execute_plan(store, group, role_plan)
        pause_s = aligned_s(ROLES_CHECK_MS / 1000) if role_plan.settled else ROLES_CHECK_BUSY_MS / 1000
        if not await _until_nodes_change(watch, pause_s):
            return


async def _until_nodes_change(watch: Watch, most_s: float) -> bool:
    """Wait for a change of a node, at most `most_s`; False once the store is closed."""
    try:
        async with asyncio.timeout(most_s):
            while commits := await watch.batch():
                if any(change.kind is Node for commit in commits for change in commit.changes):
                    return True
            return False
    except TimeoutError:
        return True


async def execute_plan(store: Store, group: RaftGroup | None, role_plan: RolePlan) -> None:
    """Carry out a plan. What fails is planned again at the next check, if it is still needed."""
    for step in role_plan.roles:
        await _try(f"node {step.node_id}", store.update(_set_role(step)))
    if group is not None and role_plan.change is not None:
        await _try(_describe(role_plan.change), _change(group, role_plan.change))


async def _try(what: str, act: Coroutine[Any, Any, None]) -> None:
    try:
        async with asyncio.timeout(limits.membership_change_timeout_s):
            await act
    except TimeoutError:
        log.warning("%s: no answer in %s s; trying again", what, limits.membership_change_timeout_s)
    except (NotLeader, Unavailable) as error:
        log.info("%s: %s", what, error)
    except Refused as error:
        log.warning("%s: %s", what, error)
    except CoveyError as error:
        log.error("%s: %s", what, error)


def _set_role(step: SetRole) -> Callable[[Draft], None]:
    def write(draft: Draft) -> None:
        node = draft.get(Node, step.node_id)
        if node is not None and node.spec.role is step.role and node.role is not step.role:
            draft.put(replace(node, role=step.role))

    log.info("node %s becomes a %s: %s", step.node_id, step.role.name.lower(), step.reason)
    return write


async def _change(group: RaftGroup, change: MembershipChange) -> None:
    present = group.membership
    match change:
        case RemoveMember(id=id, reason=reason):
            if present.get(id) is not None and quorum.can_remove(present, id, quorum.present(group.status())):
                log.info("removing member %s from the group: %s", id, reason)
                await group.change(quorum.without(present, id))
        case PromoteLearner(id=id, reason=reason):
            member = present.get(id)
            if member is not None and not member.voter:
                log.info("making member %s a voter: %s", id, reason)
                await group.change(quorum.with_member(present, replace(member, voter=True)))
        case TransferLeadership(to=to, reason=reason):
            log.info("transferring leadership to member %s: %s", to, reason)
            await group.transfer(to)


def _describe(change: MembershipChange) -> str:
    match change:
        case RemoveMember(id=id):
            return f"removing member {id}"
        case PromoteLearner(id=id):
            return f"making member {id} a voter"
        case TransferLeadership(to=to):
            return f"transferring leadership to member {to}"
