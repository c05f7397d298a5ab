"""Reads the end of a failed task's log, with the caller's own permissions, and formats it."""

import time
from collections import deque
from contextlib import aclosing

from covey import limits
from covey.client.cluster import ClusterClient
from covey.client.views import LogLine, LogOptions
from covey.errors import CoveyError
from covey.io.waiting import within
from covey.model.names import node_name
from covey.model.objects import Task
from covey.model.specs import ServiceSpec
from covey.model.states import TaskState
from covey.wording.text import ago, enum_text, short

from .own_name_hint import failed_binds, own_name_hint

_INDENT = "    | "


class LastOutput:
    """The last lines of a task. Reading them never fails, and takes `limits.failure_output_wait_s` at most."""

    def __init__(self, cluster: ClusterClient, task: Task, name: str = "", node: str = "") -> None:
        self._cluster, self._task = cluster, task
        self._name, self._node = name, node or short(task.node_id)
        self._lines = deque[bytearray](maxlen=limits.failure_output_lines)
        self._unfinished = dict[bool, bytearray]()  # by whether it is from stderr
        self._missing = self._hint = ""
        state = task.status.state
        self._has_log = bool(task.node_id) and state >= TaskState.STARTING and state is not TaskState.REJECTED

    async def read(self, spec: ServiceSpec | None = None) -> None:
        """Read the lines. With the `spec` of its service, also find the names of the task and its node."""
        try:
            if not await within(limits.failure_output_wait_s, self._read(spec)):
                self._missing = "the node did not answer in time"
        except CoveyError as error:
            self._missing = str(error)

    async def _read(self, spec: ServiceSpec | None) -> None:
        task = self._task
        if spec is not None:
            self._name = spec.name if spec.mode.kind.everywhere else f"{spec.name}.{task.slot}"
            nodes = await self._cluster.nodes()
            self._node = next((node_name(each) for each in nodes if each.id == task.node_id), self._node)
        if not self._has_log:
            return
        options = LogOptions(tail=limits.failure_output_lines)
        async with aclosing(self._cluster.logs(options, task_id=task.id)) as items:
            async for item in items:
                if isinstance(item, str):
                    self._missing = item
                else:
                    self._add(item)
        if binds := failed_binds(map(_escaped, self._lines)):
            detail = await self._cluster.get_service(task.service_id)
            self._hint = own_name_hint(binds, detail.service, detail.revision.spec)

    def _add(self, part: LogLine) -> None:
        line = self._unfinished.pop(part.stderr, None)
        if line is None:
            self._lines.append(line := bytearray())
        line += part.data
        if len(line) > limits.failure_output_line_bytes:
            half = limits.failure_output_line_bytes // 2
            line[half:-half] = "…".encode()
        if part.partial:
            self._unfinished[part.stderr] = line

    @property
    def label(self) -> str:
        """The task with its slot and node, such as `web.1 on node w2`."""
        return f"{self._name} on node {self._node}" if self._node else self._name

    @property
    def text(self) -> str:
        """A heading and the lines, or why there are none. Empty if the task never had a container."""
        if not self._has_log:
            return ""
        status = self._task.status
        ended = ago(status.at_ns, time.time_ns()) if status.state.terminal else ""
        state = f"{enum_text(status.state)} {ended}".strip()
        command = f"`covey service logs {short(self._task.id)}`"
        if self._lines:
            heading = f"Last lines of task {self.label} ({state}; {command} shows all):"
            rest = [f"    Lines may be missing: {self._missing}"] if self._missing else []
            rest += [f"    {self._hint}"] if self._hint else []
            return "\n".join([heading, *(_INDENT + _escaped(line) for line in self._lines), *rest])
        if self._missing:
            return f"Cannot show the output of task {self.label} ({state}; {command}): {self._missing}"
        return f"Task {self.label} ({state}) has no output."


def _escaped(line: bytearray) -> str:
    text = line.decode(errors="backslashreplace").removesuffix("\r").expandtabs(4)
    return "".join(each if each.isprintable() else each.encode("unicode_escape").decode() for each in text)
