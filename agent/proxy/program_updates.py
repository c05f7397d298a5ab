"""Notices that HAProxy's program or libraries were updated, and checks the new program."""

# shell: reads /proc, and runs the new program

import asyncio
import logging

from covey.model.nodes import conditions
from covey.model.objects import NodeCondition

from .io.haproxy_process import HaproxyProcess, replaced_files

log = logging.getLogger(__name__)


class ProgramUpdates:
    """The updates since one HAProxy process started. If `is_checked`, there is a new program that passes its check."""

    def __init__(self, process: HaproxyProcess, pid: int) -> None:
        self._process, self._pid = process, pid
        self._files = list[str]()
        self._has_warned = False
        self.is_checked = False
        self.condition: NodeCondition | None = None

    async def is_outdated(self) -> bool:
        """Return whether the process runs code that is no longer installed."""
        try:
            files = await asyncio.to_thread(replaced_files, self._pid)
        except OSError as error:
            if not self._has_warned:
                log.warning("cannot tell whether HAProxy was updated: %s", error)
            self._has_warned = True
            return False
        if files and files != self._files:
            log.info("HAProxy will be replaced, because these files were updated: %s", ", ".join(files))
        self._files = files
        return bool(files)

    async def can_replace(self, configuration: str) -> bool:
        """Return False if there is a new program that fails its check. An earlier result counts."""
        if not self.is_checked and self.condition is None and await self.is_outdated():
            await self.check(configuration)
        return self.condition is None

    async def check(self, configuration: str) -> None:
        """Let the new program read a configuration, and set `is_checked` or `condition`."""
        problem = await self._process.check(configuration)
        self.is_checked = not problem
        if not problem:
            self.condition = None
            return
        condition = NodeCondition(
            conditions.PROXY_OUTDATED,
            f"the old HAProxy keeps running, because the updated one fails its check: {problem}",
            "repair or reinstall the package haproxy before this host reboots",
        )
        if condition != self.condition:
            log.warning("%s; %s", condition.cause, condition.remedy)
        self.condition = condition
