"""Carries out each confirmation once, however often its form is sent.

At a double click, the browser drops its first request and sends the form again. So the action outlives its request, and
a repetition gets its answer. Each form has a random `ticket`, so that two plans are never taken for one.
"""

# shell: runs actions beyond their requests

import asyncio
from collections.abc import Callable, Coroutine, Hashable
from typing import Any, Generic, TypeVar

from covey.io.waiting import cancel_and_wait, result_of

_KEPT_MAX = 100

Answer = TypeVar("Answer")


class Confirmations(Generic[Answer]):
    """The actions that are under way, and the answers to the last ones."""

    def __init__(self) -> None:
        self._actions = dict[Hashable, asyncio.Task[Answer]]()

    async def once(self, form: Hashable, act: Callable[[], Coroutine[Any, Any, Answer]]) -> Answer:
        """Return the answer to a form. Only its first request acts."""
        if (action := self._actions.get(form)) is None:
            for old in [key for key, each in self._actions.items() if each.done()][:-_KEPT_MAX]:
                del self._actions[old]
            action = self._actions[form] = asyncio.create_task(act())
        return await result_of(action)

    async def stop(self) -> None:
        """Stop waiting for the managers' answers."""
        await cancel_and_wait(*self._actions.values())
