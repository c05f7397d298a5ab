"""Keeps the files of one-off tasks for as long as the managers assign this node any task of theirs."""

# shell: waits for tasks to go, and deletes files

import asyncio
import logging
from contextlib import suppress

from agent.runtime.runtime import KeptContainer
from agent.tasks.lifecycle import Goal
from agent.tasks.one_offs import owner_of, runs_by_owner
from covey.errors import Conflict, CoveyError, NotFound
from covey.io.logs import RepeatFilter
from covey.model.assignments import Assignments

from .node_parts import NodeParts
from .volume_users import volume_users

log = logging.getLogger(__name__)


class KeptCollector:
    """Discards the files of one-off tasks that were removed.

    It goes only by what a manager has told this agent. A database that was lost or set back costs no files. A cluster
    that was restored has another `epoch`, and may only have forgotten a task. So the epoch of each task's last assignment
    is stored with its files.
    """

    def __init__(self, node: NodeParts, epoch: int) -> None:
        node.runtime.kept.epoch = epoch
        self._epochs = dict[str, int]()  # by owner; these two have what is yet to be stored
        self._names = dict[str, str]()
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
                        "the files of %s are kept in its last container for now: %s",
                        revision.spec.name,
                        error,
                    )
                if (kept := runtime.kept.containers.get(owner.id)) and not kept.epoch:
                    self._names[owner.id] = revision.spec.name
                    if runs[-1].goal is not Goal.REMOVE:
                        self._epochs[owner.id] = runtime.kept.epoch

    def note_assignments(self, message: Assignments) -> None:
        """Take a manager's message, before the tasks do."""
        kept = self._node.runtime.kept
        if message.full:
            kept.epoch = message.version.epoch
        for task in message.changed.tasks:
            if task.service_id in kept.containers:
                self._epochs[task.service_id] = kept.epoch
        for revision in sorted(message.changed.revisions, key=lambda each: each.number):
            if revision.service_id in kept.containers:
                self._names[revision.service_id] = revision.spec.name
        self._has_assignments = True
        self.notify()

    def notify(self) -> None:
        """Look again, as a task may have gone."""
        if self._has_assignments and self._node.runtime.kept.containers:
            self._due.set()

    async def run(self) -> None:
        """Discard what is due, until cancelled. What fails is tried again after the next change of tasks."""
        while True:
            await self._due.wait()
            self._due.clear()
            await self._store_assignments()
            needed = {each.task.service_id for each in self._node.tasks.records.values()}
            for kept in [each for id, each in self._node.runtime.kept.containers.items() if id not in needed]:
                try:
                    await self._discard(kept)
                except (CoveyError, OSError) as error:
                    line = f"the files of removed container {kept.owner.id} cannot be discarded: {error}"
                    if self._failures.is_new(line):
                        log.error("%s", line)

    async def _store_assignments(self) -> None:
        files = self._node.runtime.kept
        while id := next(iter(self._epochs or self._names), ""):
            name, epoch = self._names.pop(id, ""), self._epochs.pop(id, 0)
            if (kept := files.containers.get(id)) is not None:
                try:
                    await files.note_assigned(id, name or kept.name, epoch or kept.epoch)
                except (
                    OSError
                ) as error:  # it is known in memory; after a restart the files are only kept longer
                    log.warning("cannot write the record of container %s: %s", id, error)

    async def _discard(self, kept: KeptContainer) -> None:
        runtime, id = self._node.runtime, kept.owner.id
        for name in kept.anonymous if kept.owner.is_temporary else ():
            uses = runtime.volumes.uses(name)
            if all(each.task_id == id for each in (await volume_users(self._node)).get(name, ())):
                with suppress(NotFound, Conflict):  # somebody has removed it, or begun to use it
                    await runtime.volumes.remove(name, uses, keep=False)
        await runtime.kept.discard(id, self._node.events.removed)
