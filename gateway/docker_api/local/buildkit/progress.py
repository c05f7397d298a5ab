"""Shows a worker's output as the steps that buildx prints. BuildKit calls a step a vertex."""

# shell: reads the clock, and waits for the client

import os
import re
import time
from collections import deque
from collections.abc import AsyncGenerator

from covey.builds.buildah_output import CACHED_LINE, DONE_LINE
from covey.io.waiting import Broadcast
from gateway.v1.buildkit_pb2 import Progress, Time

from ....builds.job import EXPORT_LINE

_UNSENT_MAX = 256  # messages; then the build waits for its client
_STEP = re.compile(r"(?:\[(?P<stage>\S+)\] )?STEP (?P<number>\d+/\d+): (?P<text>[A-Z]+\b.*)\n")
_PREPARING, EXPORTING = "[internal] prepare the build", "exporting to image"
_OUTPUT, _WARNING = 1, 1  # the number of the stream, and the level


def timestamp(ns: int) -> Time:
    """Return a time as BuildKit writes it."""
    return Time(seconds=ns // 1_000_000_000, nanos=ns % 1_000_000_000)


class BuildProgress:
    """The messages for one build. One step is open at a time."""

    def __init__(self) -> None:
        self._unsent, self._changed, self._is_over = deque[Progress](), Broadcast(), False
        self._step: Progress.Vertex | None = None

    async def messages(self) -> AsyncGenerator[Progress, None]:
        """Yield all messages, until `close`."""
        while self._unsent or not self._is_over:
            if not self._unsent:
                await self._changed.wait()
                continue
            together = Progress()
            while self._unsent and together.ByteSize() < 64 * 1024:
                together.MergeFrom(self._unsent.popleft())
            self._changed.notify()
            yield together

    def close(self) -> None:
        """End the messages."""
        self._is_over = True
        self._changed.notify()

    def begin(self, name: str) -> Progress.Vertex:
        """Open a step, in place of the last one."""
        self.end()
        self._step = Progress.Vertex(digest=f"sha256:{os.urandom(32).hex()}", name=name, started=_now())
        self._send(Progress(vertexes=[self._step]))
        return self._step

    def end(self, *, has_failed: bool = False) -> None:
        """Close the step that is open. Clients print the error of the build, so a step does not repeat it."""
        if self._step is not None:
            self._step.completed.CopyFrom(_now())
            self._step.error = "failed" if has_failed else ""
            self._send(Progress(vertexes=[self._step]))
        self._step = None

    def transferred(self, step: Progress.Vertex, size: int, *, is_done: bool) -> None:
        """Show how many bytes a step has received."""
        shown = Progress.Transfer(name="transferring:", vertex=step.digest, bytes=size, started=step.started)
        shown.time.CopyFrom(_now())
        if is_done:
            shown.completed.CopyFrom(shown.time)
        self._send(Progress(transfers=[shown]))

    def note(self, text: str) -> None:
        """Show a result of the open step. Unlike a line of output, it stays on a terminal."""
        shown = Progress.Transfer(name=text, vertex=self._open().digest, time=_now())
        shown.started.CopyFrom(shown.time)
        shown.completed.CopyFrom(shown.time)
        self._send(Progress(transfers=[shown]))

    def warn(self, text: str) -> None:
        """Show a warning, which clients repeat at the end."""
        warning = Progress.Warning(vertex=self._open().digest, level=_WARNING, text=text.encode())
        self._send(Progress(warnings=[warning]))

    async def add_line(self, line: str) -> None:
        """Show a line of the builder, or a part of one."""
        if line == f"{EXPORT_LINE}\n":
            self.begin(EXPORTING)
        elif line == f"{DONE_LINE}\n":
            self.end()
        elif step := _STEP.fullmatch(line):
            self.begin(f"[{' '.join(filter(None, (step['stage'], step['number'])))}] {step['text']}")
        elif line == f"{CACHED_LINE}\n" and self._step is not None:
            self._step.cached = True
        elif line.startswith("Warning: ") and (self._step is None or self._step.name == _PREPARING):
            self.warn(line.removeprefix("Warning: ").strip())
        elif line:
            self._log(line)
        while len(self._unsent) > _UNSENT_MAX and not self._is_over:
            await self._changed.wait()

    def _log(self, line: str) -> None:
        log = Progress.Log(vertex=self._open().digest, time=_now(), stream=_OUTPUT, text=line.encode())
        self._send(Progress(logs=[log]))

    def _open(self) -> Progress.Vertex:
        return self._step or self.begin(_PREPARING)

    def _send(self, message: Progress) -> None:
        if not self._is_over:
            self._unsent.append(message)
            self._changed.notify()


def _now() -> Time:
    return timestamp(time.time_ns())
