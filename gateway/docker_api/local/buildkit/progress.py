"""Shows buildah's output as the steps that buildx prints. BuildKit calls a step a vertex."""

# shell: reads the clock, and waits for the client

import os
import re
import time
from collections import deque
from collections.abc import AsyncGenerator

from covey.io.waiting import Broadcast
from gateway.v1.buildkit_pb2 import Progress, Time

from ....builds.job import BASE_LINE, EXPORT_LINE

_UNSENT_MAX = 256  # messages; then the build waits for its client
_STEP = re.compile(r"(?:\[(?P<stage>\d+)/\d+\] )?STEP (?P<number>\d+(?:/\d+)?): (?P<text>.*)\n")
_COMMIT = re.compile(r"(\[\d+/\d+\] )?COMMIT\n")
_AFTER_COMMIT = ("--> ", "[Warning] ", "Getting image source signatures")
_BASE = re.compile(BASE_LINE.format(id="(?P<id>[0-9a-f]{64})", name="(?P<name>.*)") + "\n")
# The steps that Covey adds. BuildKit shows no ARG either.
_HIDDEN = re.compile(
    r'ARG |LABEL "\$COVEY_|COPY --from=covey-files (--chown=\S+ )?((empty|\d+) \.?/$|\["empty", )'
)
_IMAGE_ID = re.compile(r"--> (?P<cached>Using cache )?[0-9a-f]{11,}\n")
_PREPARING, EXPORTING = "[internal] prepare the build", "exporting to image"
_OUTPUT, _WARNING = 1, 1  # the number of the stream, and the level


def timestamp(ns: int) -> Time:
    """Return a time as BuildKit writes it."""
    return Time(seconds=ns // 1_000_000_000, nanos=ns % 1_000_000_000)


class BuildProgress:
    """The messages for one build. One step is open at a time. `error` is the last one that buildah has printed."""

    def __init__(self) -> None:
        self._unsent, self._changed, self._is_over = deque[Progress](), Broadcast(), False
        self._step: Progress.Vertex | None = None
        self._base_names, self._commit_line = dict[str, str](), ""
        self.error = ""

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

    def end(self, error: str = "") -> None:
        """Close the step that is open."""
        if self._step is not None:
            self._step.completed.CopyFrom(_now())
            self._step.error = error
            self._send(Progress(vertexes=[self._step]))
        self._step = None

    def transferred(self, step: Progress.Vertex, size: int, *, is_done: bool) -> None:
        """Show how many bytes a step has received."""
        shown = Progress.Transfer(name="transferring:", vertex=step.digest, bytes=size, started=step.started)
        shown.time.CopyFrom(_now())
        if is_done:
            shown.completed.CopyFrom(shown.time)
        self._send(Progress(transfers=[shown]))

    def warn(self, text: str) -> None:
        """Show a warning, which clients repeat at the end."""
        warning = Progress.Warning(vertex=self._open().digest, level=_WARNING, text=text.encode())
        self._send(Progress(warnings=[warning]))

    async def add_line(self, line: str) -> None:
        """Show a line of the builder, or a part of one."""
        held, self._commit_line = self._commit_line, ""
        if held and not line.startswith(_AFTER_COMMIT):
            self._log(held)
        if _COMMIT.fullmatch(line):  # a step may print this too; the next line tells whose it is
            self._commit_line = line
        elif line == f"{EXPORT_LINE}\n":
            self.begin(EXPORTING)
        elif base := _BASE.fullmatch(line):
            self._base_names[base["id"]] = base["name"]
        elif step := _STEP.fullmatch(line):
            if _HIDDEN.match(step["text"]):
                self.end()
            else:
                stage = f"stage-{int(step['stage']) - 1} " if step["stage"] else ""
                self.begin(f"[{stage}{step['number']}] {self._with_names(step['text'])}")
        elif image := _IMAGE_ID.fullmatch(line):
            if self._step is not None and image["cached"]:
                self._step.cached = True
        elif line.startswith("Warning: ") and (self._step is None or self._step.name == _PREPARING):
            self.warn(line.removeprefix("Warning: ").strip())
        elif line:
            self.error = line.strip() if line.startswith("Error: ") else ""
            self._log(line)
        while len(self._unsent) > _UNSENT_MAX and not self._is_over:
            await self._changed.wait()

    def _with_names(self, step: str) -> str:
        """Return a step with the names of its images, and without Covey's name for its stage."""
        for image_id, name in self._base_names.items():
            step = step.replace(image_id, name)
        return re.sub(r"^(FROM .*) AS covey-\S+$", r"\1", step)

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
