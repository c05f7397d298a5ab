"""Finds crashes in the log of a node: tracebacks, and exits of its daemons that nobody requested."""

import re
import sys
from collections import defaultdict, deque
from pathlib import Path

# A line and its indented continuation. The last line of a traceback that Python itself prints is not indented.
_RECORD = re.compile(r"Traceback.*\n(?: .*\n)+(?:.*\n)?|.*\n(?: .*\n)*")
_FATAL = re.compile(r"Traceback \(most recent call last\)|^Fatal Python error")
# Before release 0.4.0, a leader that was stopped during a write logged the refusal. Tests unpack it into these folders.
_OLD_HANDOVER = re.compile(
    r"never retrieved.*/released?/manager/\S+/leader_term\.py(?s:.*)errors\.NotLeader: "
)
_DAEMON = r"\b(?P<name>agent|dns|gateway|manager|coveyd) \((?P<pid>\d+)\)"
_STARTED = re.compile(rf"started {_DAEMON}")
_STOPPING = re.compile(rf"stopping {_DAEMON}")
_ENDED = re.compile(rf"{_DAEMON} (?P<how>exited with code \d+|was killed by \w+)")
_SIGNALLED = re.compile(r"covey dev: sending (SIGKILL|SIGTERM) to ([\d ]+)")
_ERROR = re.compile(r"\S+ (\w+) +(?:ERROR|CRITICAL) ")
_ERRORS_SHOWN = 4
_ENDS_AFTER = {
    "SIGKILL": {"was killed by SIGKILL"},
    "SIGTERM": {
        "exited with code 0",
        "was killed by SIGTERM",
    },  # a process that is starting has no handler yet
}


class NodeLog:
    """Reads a growing log. An exit is requested if coveyd or `members.note_signal` has announced its signal."""

    def __init__(self, file: Path) -> None:
        self._file = file
        self._offset = 0
        self._requested = defaultdict[str, set[str]](set)  # by process id: how it may end
        self._running = dict[str, str]()  # process ids by name
        self._errors = defaultdict[str, deque[str]](lambda: deque(maxlen=_ERRORS_SHOWN))

    def new_crashes(self) -> list[str]:
        """The records of the crashes since the last call. An exit comes with the last errors of its process."""
        with self._file.open("rb") as file:
            file.seek(self._offset)
            added = file.read()
        added = added[: added.rfind(b"\n") + 1]
        self._offset += len(added)
        found = [self._read(record) for record in _RECORD.findall(added.decode(errors="replace"))]
        if "coveyd" in self._running and not Path("/proc", self._running["coveyd"], "exe").exists():
            found.append(self._coveyd_ended())
        return [each.rstrip() for each in found if each]

    def _read(self, record: str) -> str:
        if error := _ERROR.match(record):
            self._errors[error[1]].append(record)
        if _FATAL.search(record):
            return "" if _OLD_HANDOVER.search(record) else record
        if started := _STARTED.search(record):
            crash = self._coveyd_ended() if started["name"] == "coveyd" else ""
            self._running[started["name"]] = started["pid"]
            self._errors.pop(started["name"], None)
            return crash
        if ended := _ENDED.search(record):
            if ended["how"] not in self._requested.pop(ended["pid"], ()):
                return "".join(self._errors[ended["name"]]) + record
        elif stopping := _STOPPING.search(record):
            self._requested[stopping["pid"]] |= _ENDS_AFTER["SIGTERM"]
        elif signalled := _SIGNALLED.search(record):
            for pid in signalled[2].split():
                self._requested[pid] |= _ENDS_AFTER[signalled[1]]
        elif "this manager was removed" in record:  # a demoted manager may notice it before coveyd does
            self._requested[self._running.get("manager", "")].add("exited with code 1")
        elif record.startswith("coveyd: "):
            self._errors["coveyd"].append(record)
        return ""

    def _coveyd_ended(self) -> str:
        """No parent logs the exit of coveyd: its process is gone, or another one was started."""
        pid = self._running.pop("coveyd", "")
        if not pid or self._requested.pop(pid, ()):
            return ""
        return f"{''.join(self._errors['coveyd'])}coveyd ({pid}) has exited"


if __name__ == "__main__":  # for shell scripts: fails with the crashes in the given logs
    sys.exit("\n".join(crash for file in sys.argv[1:] for crash in NodeLog(Path(file)).new_crashes()) or None)
