"""HAProxy's runtime API (its management guide, section 9.3). Each call blocks."""

import errno
import socket
from collections.abc import Collection, Iterable, Iterator
from pathlib import Path

from covey.errors import FailedPrecondition, Unavailable

from ..config import BUFFER_BYTES, CERTIFICATES, MAPS
from ..plan import AbortTransaction, ProxyChange, ProxyCommand, ReplaceMap
from ..state import (
    BackendFigures,
    ProxyState,
    ServerPhase,
    parse_backends,
    parse_info,
    parse_map,
    parse_names,
    parse_referenced,
    parse_servers,
)
from ..tallies import TALLIES, parse_tallies

PROXY_ANSWER_S = 5.0
_COMMAND_BYTES_MAX = BUFFER_BYTES - 1_024  # a longer one gets an empty answer


class RuntimeApi:
    """One connection for each command. Raises `Unavailable` if HAProxy does not answer."""

    def __init__(self, path: Path) -> None:
        self._path = path

    def is_listening(self) -> bool:
        """Tell whether an HAProxy has the socket, even if it hangs. This does not block."""
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK) as connection:
            return connection.connect_ex(str(self._path)) not in (errno.ENOENT, errno.ECONNREFUSED)

    def ask(self, line: str, payload: bytes = b"") -> str:
        """Send a command, and return its answer."""
        request = line.encode() + (b" <<\n" + payload if payload else b"") + b"\n"
        if len(request) > _COMMAND_BYTES_MAX:
            raise FailedPrecondition(f"it has more than {_COMMAND_BYTES_MAX} bytes")
        try:
            with socket.socket(socket.AF_UNIX) as connection, connection.makefile("rb") as answer:
                connection.settimeout(PROXY_ANSWER_S)
                connection.connect(str(self._path))
                connection.sendall(request)
                text = answer.read().decode(errors="replace")
        except OSError as error:
            raise Unavailable(f"HAProxy does not answer: {error.strerror or error}") from error
        if not text.endswith("\n"):  # even an empty answer has that
            raise Unavailable("HAProxy has closed the connection without an answer")
        return text.strip()

    def read_info(self) -> dict[str, str]:
        """Return facts of the process, such as `Pid`."""
        return parse_info(self.ask("show info"))

    def read_map(self, name: str) -> dict[str, str]:
        """Return the entries of a map."""
        return parse_map(self.ask(f"show map {name}"))

    def has_map(self, name: str) -> bool:
        """Tell whether the configuration of the process has a map."""
        return f"({name})" in self.ask("show map")

    def read_ring(self, name: str) -> list[str]:
        """Return the lines that a ring of the log still has."""
        return self.ask(f"show events {name}").split("\n")

    def read_state(self) -> ProxyState:
        """Return all that the agent changes."""
        servers = parse_servers(self.ask("show stat -1 4 -1"))
        closed = {name for name, each in servers.items() if each.phase is ServerPhase.MAINT}
        return ProxyState(
            {name: self.read_map(name) for name in MAPS},
            servers,
            parse_referenced(self.ask("show sess")) & closed if closed else frozenset(),
            parse_names(self.ask("show ssl cert")),
            parse_names(self.ask(f"show ssl crt-list {CERTIFICATES}")),
        )

    def read_backends(self, names: Collection[str]) -> dict[str, BackendFigures]:
        """Return the figures of backends."""
        if not names:
            return {}
        tallies = parse_tallies(self.ask(f"show table {TALLIES}"))
        if len(names) > 100:  # each answer has a long head, so this is the shorter way
            wanted, lines = {"# pxname", *names}, self.ask("show stat -1 2 -1").splitlines()
            answer = "\n".join(each for each in lines if each.partition(",")[0] in wanted)
        else:
            answer = self.ask(";".join(f"show stat {name} 2 -1" for name in names))
        found = parse_backends(answer, tallies)
        if missing := [name for name in names if name not in found]:
            raise Unavailable(f"HAProxy does not list the backend {missing[0]}")
        return {name: found[name] for name in names}

    def apply(self, change: ProxyChange) -> None:
        """Make a change. Raises `FailedPrecondition` with HAProxy's words if it refuses."""
        for step in change.steps:
            match step:
                case ProxyCommand():
                    self._run(step)
                case ReplaceMap():
                    self._replace_map(step)
                case AbortTransaction():
                    for line in self.ask("show ssl cert").splitlines():
                        if line.startswith("*"):
                            self._run(ProxyCommand(f"abort ssl cert {line[1:]}", "aborted"))

    def _run(self, command: ProxyCommand) -> str:
        answer = self.ask(command.line, command.payload)
        if command.success is not None and (command.success not in answer if command.success else answer):
            raise FailedPrecondition(" ".join(answer.split()) or f"no answer to `{command.line}`")
        return answer

    def _replace_map(self, step: ReplaceMap) -> None:
        version = self._run(ProxyCommand(f"prepare map {step.name}", "New version created")).split()[-1]
        for payload in _payloads(f"{key} {value}\n".encode() for key, value in step.entries.items()):
            self._run(ProxyCommand(f"add map @{version} {step.name}", "", payload))
        self._run(ProxyCommand(f"commit map @{version} {step.name}"))


def _payloads(lines: Iterable[bytes]) -> Iterator[bytes]:
    payload = b""
    for line in lines:
        if payload and len(payload) + len(line) > _COMMAND_BYTES_MAX // 2:
            yield payload
            payload = b""
        payload += line
    if payload:
        yield payload
