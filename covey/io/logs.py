"""The logs of a node's processes: one format, because they share the stderr of coveyd.

Each event is one line, whatever users and other hosts put into names and errors. Only the traceback of a bug follows on
lines of its own, which are indented. Each process also keeps its recent lines in `RUN/logs`, for `covey system report`:
there they survive the process, and a node can hand them out wherever its stderr goes.
"""

import json
import logging
import os
import re
import signal
import sys
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import cache
from logging.handlers import RotatingFileHandler
from pathlib import Path
from types import TracebackType
from typing import TextIO

from covey import limits
from covey.errors import CoveyError, InvalidArgument
from covey.model.nodes import node_config
from covey.model.nodes.node_config import NodeConfig

from .log_parts import PACKAGES, is_part

FORMATS = ("text", "json")
_LEVELS = ("debug", "info", "warning", "error")
_PRIORITIES = ((logging.CRITICAL, 2), (logging.ERROR, 3), (logging.WARNING, 4), (logging.INFO, 6))
_PART = re.compile(r"[\w-]+(\.[\w-]+)*")
_LINE = "covey_line"  # where a record keeps its line as text


def configure(process: str, level: str, form: str = "text", directory: Path | None = None) -> None:
    """Log to stderr, and to `directory` if given. Each line names `process`. For `level`, see `parse_levels`.

    An exception that ends the process is logged in the same way.
    """
    root = logging.getLogger()
    handlers: list[logging.Handler] = [_StandardError(sys.stderr)]
    if directory is not None:
        with suppress(OSError):  # a process must not depend on its log
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)
            handlers.append(_RecentLines(directory / f"{process}.log"))
            handlers[1].setFormatter(_TextFormatter(process))
    for old in root.handlers:
        if isinstance(old, _RecentLines):
            old.close()
    root.handlers[:] = handlers
    _apply(process, level, form)

    def uncaught(kind: type[BaseException], error: BaseException, trace: TracebackType | None) -> None:
        if issubclass(kind, KeyboardInterrupt):
            sys.__excepthook__(kind, error, trace)
        else:
            root.critical("ended by an unexpected error", exc_info=(kind, error, trace))

    sys.excepthook = uncaught


def start(process: str, file: Path) -> NodeConfig:
    """Read the configuration that coveyd wrote, and log as it says. SIGHUP applies its log settings again.

    coveyd starts processes with SIGHUP blocked, so one that is sent before this is not lost, and ends no process.
    """
    config = node_config.load(file)
    configure(process, config.log_level, config.log_format, config.run / "logs")

    def reload(_signal: int, _frame: object) -> None:
        # Nothing may be logged here: it could interrupt the writing of a line.
        with suppress(CoveyError, OSError):
            changed = node_config.load(file)
            _apply(process, changed.log_level, changed.log_format)

    signal.signal(signal.SIGHUP, reload)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, (signal.SIGHUP,))
    return config


def with_priority(text: str, level: int) -> str:
    """If stderr is the journal, start each line with the priority of a level, which journald removes (sd-daemon(3))."""
    if not _is_journal():
        return text
    priority = next((each for least, each in _PRIORITIES if level >= least), 7)
    return "\n".join(f"<{priority}>{line}" for line in text.split("\n"))


@cache
def _is_journal() -> bool:
    """The variable alone does not tell: a process whose stderr was redirected inherits it too (systemd.exec(5))."""
    try:
        status = os.fstat(2)
    except OSError:
        return False
    return os.environ.get("JOURNAL_STREAM") == f"{status.st_dev}:{status.st_ino}"


def log_errors(log: logging.Logger, group: BaseException) -> None:
    """Log each distinct error in nested exception groups. The message of a group names none of them."""
    for message in dict.fromkeys(_messages(group)):
        log.error("%s", message)


def _messages(error: BaseException) -> Iterator[str]:
    if isinstance(error, BaseExceptionGroup):
        for each in error.exceptions:
            yield from _messages(each)
    else:
        yield str(error)


class RepeatFilter:
    """Keeps what fails again and again in the same way from filling the log: each text is new once a minute."""

    def __init__(self) -> None:
        self._logged_s: dict[str, float] = {}

    def is_new(self, text: str) -> bool:
        """Return whether to log a text now."""
        now_s = time.monotonic()
        recent = {each: at_s for each, at_s in self._logged_s.items() if now_s - at_s < limits.log_repeat_s}
        self._logged_s = {text: now_s, **recent}
        return text not in recent


def parse_levels(text: str) -> Mapping[str, str]:
    """Parse `warning` or `info,manager.raft=debug`: a level for all, and others for parts. Raises `InvalidArgument`.

    Parts are Covey's Python modules, as in the lines of the log; unknown ones have no effect. The result has the level
    of each logger, and that for all under "".
    """
    return {"": "info"} | {part: level for part, level in _split_levels(text) if not part or is_part(part)}


def warn_of_unknown_parts(text: str) -> None:
    """Log which parts in these levels have no effect, even if the levels hide warnings."""
    unknown = dict.fromkeys(part for part, _ in _split_levels(text) if part and not is_part(part))
    for part in unknown:
        message = "log-level: %r is not a part of Covey, and has no effect; use a name from the log, such as manager.raft"
        logging.root.handle(logging.LogRecord(__name__, logging.WARNING, "", 0, message, (part,), None))


def _split_levels(text: str) -> Iterator[tuple[str, str]]:
    for index, each in enumerate(text.split(",")):
        part, separator, level = each.strip().rpartition("=")
        if level not in _LEVELS or (not _PART.fullmatch(part) if separator else index):
            raise InvalidArgument(
                f"{each!r} is not one of {', '.join(_LEVELS)}; for a part of Covey, add PART=LEVEL, as in "
                "info,manager.raft=debug"
            )
        yield part, level


def _apply(process: str, level: str, form: str) -> None:
    """Set the levels, and the format on stderr."""
    levels = parse_levels(level)
    for name in [*logging.Logger.manager.loggerDict]:
        if name.partition(".")[0] in PACKAGES and name not in levels:
            logging.getLogger(name).setLevel(logging.NOTSET)
    for part, each in levels.items():
        logging.getLogger(part).setLevel(each.upper())
    formatter = _JsonFormatter(process) if form == "json" else _TextFormatter(process)
    logging.getLogger().handlers[0].setFormatter(formatter)


class _TextFormatter(logging.Formatter):
    """`2026-01-31T12:00:00.000Z manager INFO    manager.raft.loop.raft_loop: message`, the time in UTC."""

    def __init__(self, process: str) -> None:
        super().__init__(
            f"%(asctime)s.%(msecs)03dZ {process:<7} %(levelname)-7s %(name)s: %(message)s",
            "%Y-%m-%dT%H:%M:%S",
        )
        self.converter = time.gmtime

    def format(self, record: logging.LogRecord) -> str:
        """Return the line, and the indented traceback of an exception."""
        # stderr and the file have the same lines, and a leader writes one for each request.
        known: str | None = vars(record).get(_LINE)
        if known is None:
            known = vars(record)[_LINE] = self._format(record)
        return known

    def _format(self, record: logging.LogRecord) -> str:
        record.message, record.asctime = record.getMessage(), self.formatTime(record, self.datefmt)
        lines = [_one_line(self.formatMessage(record))]
        if record.exc_info:
            lines += [f"    {_one_line(each)}" for each in self.formatException(record.exc_info).splitlines()]
        return "\n".join(lines)


class _JsonFormatter(logging.Formatter):
    """One JSON object a line, for programs that collect logs. `error` is the traceback of an exception."""

    def __init__(self, process: str) -> None:
        super().__init__(datefmt="%Y-%m-%dT%H:%M:%S")
        self.converter = time.gmtime
        self._process = process

    def format(self, record: logging.LogRecord) -> str:
        """Return the line."""
        values = {
            "time": f"{self.formatTime(record, self.datefmt)}.{int(record.msecs):03d}Z",
            "process": self._process,
            "level": record.levelname.lower(),
            "part": record.name,
            "message": record.getMessage(),
        }
        if record.exc_info:
            values["error"] = self.formatException(record.exc_info)
        return json.dumps(values)


class _StandardError(logging.StreamHandler[TextIO]):
    """Writes to stderr, with priorities if that is the journal."""

    def format(self, record: logging.LogRecord) -> str:
        """Return the lines of a record."""
        return with_priority(super().format(record), record.levelno)


class _RecentLines(RotatingFileHandler):
    """Keeps the last lines of a process, in two files of bounded size."""

    def __init__(self, path: Path) -> None:
        super().__init__(
            path, maxBytes=limits.recent_log_bytes // 2, backupCount=1, encoding="utf-8", errors="replace"
        )
        self._written_bytes = path.stat().st_size

    def shouldRollover(self, record: logging.LogRecord) -> bool:  # noqa: N802
        """Tell whether the file is full, without asking the system for each line."""
        line_bytes = len(self.format(record).encode(errors="replace")) + 1
        self._written_bytes += line_bytes
        if self._written_bytes < self.maxBytes:
            return False
        self._written_bytes = line_bytes
        return True

    def handleError(self, record: logging.LogRecord) -> None:  # noqa: N802
        """Go on without these lines, for example while the disk is full: stderr has them, too."""


def _one_line(text: str) -> str:
    """Escape line breaks and other control characters, so that nobody's name or error looks like a line of ours."""
    if text.isprintable():
        return text
    return "".join(
        each if each.isprintable() else each.encode("unicode_escape").decode("ascii") for each in text
    )
