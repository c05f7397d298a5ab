"""A small client of Docker's Engine API, at the addresses that DOCKER_HOST can have. Its calls block."""

import os
import re
import socket
import ssl
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException, HTTPResponse
from pathlib import Path
from typing import Any, Self
from urllib.parse import urlsplit

import msgspec

from covey import limits
from covey.client.remote_address import RemoteAddress
from covey.client.ssh_tunnel import SUDO_REMEDY
from covey.errors import FailedPrecondition, InvalidArgument, NotFound, Unavailable

from ..shell_commands import over_ssh

_ANSWER_TIMEOUT_S = 60.0
_STREAM_TIMEOUT_S = 1800.0  # dockerd writes all of an image to its disk before it sends the first byte
_PIECE_BYTES = 256 * 1024
_PLAIN_PORT, _TLS_PORT = 2375, 2376
_USES_SUDO = "covey: using sudo"
# Runs on the remote host, and connects stdin and stdout to its dockerd. It uses sudo only if the login may not write to
# Docker's socket and has no Docker contexts, and then says so on stderr, where `uses_sudo` finds it.
_DIAL = f"""
socket=${{DOCKER_HOST:-unix:///var/run/docker.sock}}
socket=${{socket#unix://}}
[ -e "$socket" ] && [ ! -w "$socket" ] && [ ! -e ~/.docker/contexts ] || exec docker system dial-stdio
echo {_USES_SUDO} >&2
exec sudo -n docker system dial-stdio
"""


def docker_address(text: str) -> str:
    """Check the address of a dockerd. Raises `InvalidArgument`."""
    if not text.startswith("unix:///"):
        try:
            RemoteAddress.parse(text)
        except InvalidArgument:
            raise InvalidArgument(
                f"{text!r} is not the address of a dockerd; use unix:///PATH, ssh://[USER@]HOST or tcp://HOST:PORT"
            ) from None
    return text


class DockerApi(HTTPConnection):
    """A connection to one dockerd.

    Calls raise `Unavailable` if the daemon does not answer, and `NotFound` or `FailedPrecondition` with its error
    message. Requests use the daemon's newest version of the API, so it answers with all the fields that it has.
    """

    def __init__(self, address: str) -> None:
        super().__init__("docker")
        self.address = address
        self._ssh = ExitStack()
        self._ssh_errors = -1  # the descriptor of a temporary file with ssh's stderr; -1 without ssh
        self._prefix: str | None = None  # of paths, such as /v1.47; None until the daemon was asked

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
        self._ssh.close()

    @property
    def uses_sudo(self) -> bool:
        """Whether the ssh login needed sudo to reach Docker's socket."""
        return _USES_SUDO in self._ssh_stderr()

    def _ssh_stderr(self) -> str:
        said = os.pread(self._ssh_errors, limits.program_error_chars_max, 0) if self._ssh_errors >= 0 else b""
        return said.decode(errors="replace")

    def connect(self) -> None:
        """Connect. `HTTPConnection` calls this for the first request, and after the daemon has hung up."""
        if self.address.startswith("unix://"):
            self.sock = socket.socket(socket.AF_UNIX)
            self.sock.settimeout(_ANSWER_TIMEOUT_S)
            self.sock.connect(self.address.removeprefix("unix://"))
        elif self.address.startswith("ssh://"):
            self.sock, far = socket.socketpair()
            command = over_ssh(RemoteAddress.parse(self.address), ["sh", "-c", _DIAL])
            self._ssh_errors = self._ssh.enter_context(tempfile.TemporaryFile()).fileno()  # noqa: SIM115
            with far:
                ssh = subprocess.Popen(
                    command, stdin=far.fileno(), stdout=far.fileno(), stderr=self._ssh_errors
                )
            self._ssh.enter_context(ssh)
            self._ssh.callback(ssh.kill)
        else:
            self._connect_tcp()
        self.sock.settimeout(limits.ssh_login_timeout_s if self._ssh_errors >= 0 else _ANSWER_TIMEOUT_S)

    def _connect_tcp(self) -> None:
        parts, verifies = urlsplit(self.address), bool(os.environ.get("DOCKER_TLS_VERIFY"))
        port = parts.port or (_TLS_PORT if verifies else _PLAIN_PORT)
        self.sock = socket.create_connection((parts.hostname, port), _ANSWER_TIMEOUT_S)
        if verifies:
            folder = Path(os.environ.get("DOCKER_CERT_PATH") or Path.home() / ".docker")
            context = ssl.create_default_context(cafile=folder / "ca.pem")
            context.load_cert_chain(folder / "cert.pem", folder / "key.pem")
            self.sock = context.wrap_socket(self.sock, server_hostname=parts.hostname)

    def ask(self, path: str, method: str = "GET", body: object = None) -> Any:
        """Return the JSON of an answer; None if it is empty."""
        with self._errors():
            data = self._response(method, path, body, _ANSWER_TIMEOUT_S).read()
            return msgspec.json.decode(data) if data.strip() else None

    def stream(self, path: str, method: str = "GET", body: object = None) -> Iterator[bytes]:
        """Yield an answer in pieces."""
        with self._errors(), self._response(method, path, body, _STREAM_TIMEOUT_S) as response:
            while piece := response.read(_PIECE_BYTES):
                yield piece
            if response.length:
                raise HTTPException("the answer is truncated")

    def _response(self, method: str, path: str, body: object, timeout_s: float) -> HTTPResponse:
        if self._prefix is None:
            self.request("GET", "/_ping")
            with self.getresponse() as pong:
                pong.read()
                version = pong.getheader("Api-Version", "")
            self._prefix = f"/v{version}" if re.fullmatch(r"[0-9]+\.[0-9]+", version) else ""
        data = None if body is None else msgspec.json.encode(body)
        self.request(method, self._prefix + path, data, {"Content-Type": "application/json"})
        self.sock.settimeout(timeout_s)
        response = self.getresponse()
        if response.status < HTTPStatus.MULTIPLE_CHOICES:
            return response
        words = response.read().decode(errors="replace").strip()
        if words.startswith("{"):
            words = msgspec.json.decode(words).get("message", words)
        kind = NotFound if response.status == HTTPStatus.NOT_FOUND else FailedPrecondition
        raise kind(f"Docker at {self.address}: {words[: limits.program_error_chars_max]}")

    @contextmanager
    def _errors(self) -> Iterator[None]:
        try:
            yield
        except (OSError, HTTPException, msgspec.DecodeError) as error:
            self.close()
            why = self._ssh_stderr().replace(_USES_SUDO, "").strip() or str(error)
            remedy = f"; only root can use its socket: {SUDO_REMEDY}" if self.uses_sudo else ""
            raise Unavailable(f"Docker at {self.address} does not answer: {why}{remedy}") from error
        except KeyboardInterrupt:
            self.close()  # drop the unfinished request, so that callers can send others to clean up
            raise
