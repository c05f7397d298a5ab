"""Collects the node's conditions from the parts of the agent that find them (`covey.model.nodes.conditions`)."""

# shell: runs the sources of conditions, and looks for changes at intervals

import asyncio
import logging
from collections.abc import Callable, Sequence
from typing import Protocol

from agent.session.events import ConditionsChanged
from covey.model.nodes.conditions import bounded
from covey.model.objects import NodeCondition

CONDITIONS_CHECK_S = 0.5

_log = logging.getLogger(__name__)


class ConditionSource(Protocol):
    """A part that watches for some kinds of trouble."""

    async def run(self, is_connected: Callable[[], bool]) -> None:
        """Watch until cancelled. `is_connected` tells whether the agent has a session."""
        ...

    def conditions(self) -> tuple[NodeCondition, ...]:
        """What is wrong now. Each change is a write to the cluster's log, so texts must not contain running numbers."""
        ...


class KnownConditions:
    """The source for conditions that a state machine finds by itself."""

    def __init__(self, known: Callable[[], tuple[NodeCondition, ...]]) -> None:
        self._known = known

    async def run(self, is_connected: Callable[[], bool]) -> None:
        """There is nothing to watch."""

    def conditions(self) -> tuple[NodeCondition, ...]:
        """What the state machine says now."""
        return self._known()


async def report_conditions(
    sources: Sequence[ConditionSource], post: Callable[[ConditionsChanged], None]
) -> None:
    """Post the conditions of all sources whenever they change. If there are too many, those of the first count."""
    reported: tuple[NodeCondition, ...] = ()
    while True:  # at once, so that the node registers with what is wrong from the start
        current = bounded(each for source in sources for each in source.conditions())
        if current == reported:
            await asyncio.sleep(CONDITIONS_CHECK_S)
            continue
        for each in current:
            if each not in reported:
                _log.warning("condition %s: %s; %s", _name(each), each.cause, each.remedy)
        for name in sorted(set(map(_name, reported)) - set(map(_name, current))):
            _log.info("condition %s has ended", name)
        reported = current
        post(ConditionsChanged(current))


def _name(condition: NodeCondition) -> str:
    return condition.kind + (f" (node {condition.peer_id})" if condition.peer_id else "")
