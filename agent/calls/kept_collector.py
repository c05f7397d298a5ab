"""Keeps the files of one-off tasks for as long as the managers assign this node any task of theirs."""

# shell: waits for tasks to go, and deletes files

import asyncio
import logging
from contextlib import suppress

from agent.runtime.runtime import KeptContainer
from agent.tasks.one_offs import owner_of, runs_by_owner
from covey.errors import Conflict, CoveyError, NotFound
from covey.io.logs import RepeatFilter
from covey.model.assignments import Assignments

from .node_parts import NodeParts
from .volume_users import volume_users

log = logging.getLogger(__name__)


class KeptCollector:
    """Deletes the files of one-off tasks that were removed.

    It goes only by what a manager has told this agent. A database that was lost or set back costs no files. A cluster
    that was restored has another `epoch`, and may only have forgotten a task: its files are set aside instead.
    """

    def __init__(self, node: NodeParts, epoch: int) -> None:
        self._epoch = epoch
        self._forgotten = set[str]()
        self._node = node
        self._has_assignments = False
        self._due = asyncio.Event()
        self._failures = RepeatFilter()

    async def adopt(self) -> None:
        """Have the files kept of containers that an earlier release has made. Call it before any is removed."""
        runtime, tasks = self._node.runtime, self._node.tasks
        there = {each.id for each in await runtime.list()}
        for runs in runs_by_owner(tasks.records.values()).values():
            if (revision := tasks.revision_of(runs[-1])) and (owner := owner_of(revision)):
                try:
                    await runtime.kept.adopt([each.task.id for each in runs if each.task.id in there], owner)
                except (CoveyError, OSError) as error:
                    log.error(
                        "the files of %s stay with its last container for now: %s", revision.spec.name, error
                    )

    def note_assignments(self, message: Assignments) -> None:
        """Take a manager's message, before the tasks do."""
        if message.full and message.version.epoch != self._epoch:
            self._epoch = message.version.epoch
            self._forgotten = self._node.runtime.kept.containers.keys() - {
                t.service_id for t in message.changed.tasks
            }
        self._has_assignments = True
        self.notify()

    def notify(self) -> None:
        """Look again, as a task may have gone."""
        if self._has_assignments and self._node.runtime.kept.containers:
            self._due.set()

    async def run(self) -> None:
        """Delete what is due, until cancelled. What fails is tried again after the next change of tasks."""
        while True:
            await self._due.wait()
            self._due.clear()
            needed = {each.task.service_id for each in self._node.tasks.records.values()}
            for kept in [each for id, each in self._node.runtime.kept.containers.items() if id not in needed]:
                try:
                    await self._discard(kept)
                except (CoveyError, OSError) as error:
                    line = f"the files of removed container {kept.owner.id} cannot be deleted: {error}"
                    if self._failures.is_new(line):
                        log.error("%s", line)

    async def _discard(self, kept: KeptContainer) -> None:
        runtime, id = self._node.runtime, kept.owner.id
        for name in kept.anonymous if kept.owner.is_temporary else ():
            uses = runtime.volumes.uses(name)
            if all(each.task_id == id for each in (await volume_users(self._node)).get(name, ())):
                with suppress(NotFound, Conflict):  # somebody has removed it, or begun to use it
                    await runtime.volumes.remove(name, uses)
        set_aside = id in self._forgotten and not kept.owner.is_temporary
        await runtime.kept.discard(id, self._node.events.removed, set_aside=set_aside)
