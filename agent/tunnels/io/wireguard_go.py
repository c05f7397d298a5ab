"""WireGuard by wireguard-go: one process per device, set up over its unix socket.

The process creates the TUN device, which disappears with it. It outlives the agent: it has a session of its own, and
systemd does not end it with coveyd (KillMode=process). It is found again by its socket, /run/wireguard/NAME.sock: the
kernel says which process listens there (SO_PEERCRED), and a pidfd keeps its id from being reused while it is killed.

The protocol: https://www.wireguard.com/xplatform/#cross-platform-userspace-implementation
"""

import ctypes
import errno
import logging
import os
import select
import signal
import socket
import struct
import subprocess
from base64 import b64decode, b64encode
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path

from covey.io.process import find_program, open_pidfd, sockets_of
from covey.io.syscalls import pidfd_send_signal
from covey.io.waiting import Poll

from ..plan import RemovePeer, SetPeer
from ..state import WireGuardPeer
from .keys import public_of
from .wireguard import DeviceConfig, TunnelFault

TUNNEL_START_S = 5.0  # for wireguard-go to respond
TUNNEL_RECEIVE_BUFFER_BYTES = 2 << 20  # for sockets of wireguard-go; a packet counts at least twice its size

PROGRAM, PACKAGE = "wireguard-go", "wireguard-go"
_log = logging.getLogger(__name__)
_SOCKETS = Path("/var/run/wireguard")  # fixed in wireguard-go
_CREDENTIALS = struct.Struct("=iII")
_POLL_S = 0.01
_PIDFD_GETFD = 438  # on every architecture
_SO_RCVBUFFORCE = 33
_libc = ctypes.CDLL(None, use_errno=True)


class WireGuardGo:
    """wireguard-go's devices in the namespace of the calling process, or of the thread that creates them."""

    kind = "wireguard-go"

    def __init__(self) -> None:
        self._children: dict[str, subprocess.Popen[bytes]] = {}
        self._enlarged: dict[str, frozenset[str]] = {}  # by device, the sockets with large buffers
        self._not_enlarged = set[str]()  # devices whose sockets the kernel does not give us

    def create(self, name: str) -> None:
        """See `WireGuard.create`: start a process, and wait until it answers."""
        program = find_program(PROGRAM)
        if program is None:
            raise TunnelFault(f"the program {PROGRAM} is not installed; install the package {PACKAGE}")
        self.remove(name)
        child = subprocess.Popen(
            (program, "-f", name),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
            cwd="/",
            env=_environment(),
        )
        self._children[name] = child
        poll = Poll(_POLL_S, TUNNEL_START_S)
        while not poll.expired and child.poll() is None:
            if self.read(name) is not None:
                return
            poll.again_blocking()
        ended = child.poll()
        self.remove(name)
        how = "does not answer" if ended is None else f"exited with status {ended}"
        raise TunnelFault(
            f"{PROGRAM} for {name} {how}; check that /dev/net/tun exists (modprobe tun) and that coveyd may use it"
        )

    def remove(self, name: str) -> None:
        """See `WireGuard.remove`: kill the process that listens on the device's socket, whoever started it."""
        pid = self.server(name)
        child = self._children.pop(name, None)
        for each in {pid, child.pid if child is not None and child.poll() is None else None} - {None}:
            assert each is not None
            _end(each)
        if child is not None:
            child.wait(TUNNEL_START_S)
        _socket_of(name).unlink(missing_ok=True)

    def read(self, name: str) -> DeviceConfig | None:
        """See `WireGuard.read`."""
        self._reap(name)
        try:
            return decode_device(_ask(name, "get=1\n\n"))
        except OSError:
            return None

    def set_key(self, name: str, private_key: bytes, port: int) -> None:
        """See `WireGuard.set_key`."""
        _tell(name, f"private_key={private_key.hex()}\nlisten_port={port}\nreplace_peers=true\n")

    def set_peers(self, name: str, steps: Iterable[SetPeer | RemovePeer]) -> None:
        """See `WireGuard.set_peers`."""
        if said := "".join(line for step in steps for line in _peer(step)):
            _tell(name, said)

    def maintain(self, name: str) -> None:
        """See `WireGuard.maintain`: enlarge the buffers of its sockets, which are new each time its link comes up."""
        pid = self.server(name)
        if pid is None:
            return
        try:
            self._enlarged[name] = _enlarge_receive_buffers(pid, self._enlarged.get(name, frozenset()))
        except (FileNotFoundError, ProcessLookupError):
            pass  # it has ended: the next pass starts another
        except OSError as error:
            if name not in self._not_enlarged:
                _log.warning(
                    "%s for %s may lose packets under load, since its buffers cannot be enlarged: %s",
                    PROGRAM,
                    name,
                    error,
                )
            self._not_enlarged.add(name)

    def close(self) -> None:
        """See `WireGuard.close`: the processes stay."""
        for name in list(self._children):
            self._reap(name)
            if (child := self._children.pop(name, None)) is not None:
                child.returncode = 0  # init reaps it; without this Python would warn

    def _reap(self, name: str) -> None:
        child = self._children.get(name)
        if child is not None and child.poll() is not None:
            _log.warning(
                "%s for %s (pid %d) exited with status %d", PROGRAM, name, child.pid, child.returncode
            )
            del self._children[name]

    def server(self, name: str) -> int | None:
        """The process that listens on a device's socket, if it is a wireguard-go."""
        try:
            with _connected(name) as channel:
                credentials = channel.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size)
            pid: int = _CREDENTIALS.unpack(credentials)[0]
            return pid if Path(f"/proc/{pid}/comm").read_text(errors="replace").strip() == PROGRAM else None
        except OSError:
            return None


def _environment() -> dict[str, str]:
    """The process's environment. Covey's variables mark it as ours, also when everything else of the node is gone."""
    ours = {name: value for name, value in os.environ.items() if name.startswith("COVEY") or name == "PATH"}
    return {**ours, "LOG_LEVEL": "silent"}


def _end(pid: int) -> None:
    try:
        pidfd = open_pidfd(pid)
    except ProcessLookupError:
        return
    try:
        with suppress(ProcessLookupError):
            pidfd_send_signal(pidfd, signal.SIGKILL)  # it has nothing to clean up
        select.select([pidfd], [], [], TUNNEL_START_S)
    finally:
        os.close(pidfd)


def _socket_of(name: str) -> Path:
    return _SOCKETS / f"{name}.sock"


def _connected(name: str) -> socket.socket:
    channel = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_CLOEXEC)
    try:
        channel.settimeout(TUNNEL_START_S)
        channel.connect(str(_socket_of(name)))
    except BaseException:
        channel.close()
        raise
    return channel


def _ask(name: str, request: str) -> list[tuple[str, str]]:
    with _connected(name) as channel:
        channel.sendall(request.encode())
        answer = b""
        while not answer.endswith(b"\n\n"):
            if not (more := channel.recv(1 << 16)):
                raise OSError(f"{PROGRAM} for {name} closed the connection")
            answer += more
    pairs = [tuple(line.split("=", 1)) for line in answer.decode().split("\n") if line]
    return [(pair[0], pair[1]) for pair in pairs]


def _tell(name: str, said: str) -> None:
    try:
        answer = dict(_ask(name, f"set=1\n{said}\n"))
    except OSError as error:
        raise TunnelFault(f"{PROGRAM} for {name} does not answer: {error}") from error
    if (number := int(answer.get("errno", "0"))) != 0:
        raise TunnelFault(f"{PROGRAM} for {name} refuses: {os.strerror(abs(number))}")


def _peer(step: SetPeer | RemovePeer) -> Iterator[str]:
    yield f"public_key={b64decode(step.public_key).hex()}\n"
    if isinstance(step, RemovePeer):
        yield "remove=true\n"
        return
    if not step.new:
        yield "update_only=true\n"
    if step.endpoint:
        yield f"endpoint={step.endpoint}\n"
    if step.address:
        yield f"replace_allowed_ips=true\nallowed_ip={step.address}/128\n"
    if step.keepalive_s is not None:
        yield f"persistent_keepalive_interval={step.keepalive_s}\n"


def decode_device(pairs: Iterable[tuple[str, str]]) -> DeviceConfig:
    """A device as wireguard-go lists it: the lines of the device, then those of each peer, beginning with its key."""
    public_key, port = "", 0
    peers: dict[str, WireGuardPeer] = {}
    said: dict[str, str] = {}
    for name, value in [*pairs, ("public_key", "")]:
        if name == "private_key":
            public_key = public_of(bytes.fromhex(value))
        elif name == "listen_port":
            port = int(value)
        elif name == "public_key":
            if "public_key" in said:
                peers[b64encode(bytes.fromhex(said["public_key"])).decode()] = _peer_of(said)
            said = {name: value}
        else:
            said[name] = value
    return DeviceConfig(public_key, port, peers)


def _peer_of(said: dict[str, str]) -> WireGuardPeer:
    return WireGuardPeer(
        said.get("endpoint", ""),
        said.get("allowed_ip", "").removesuffix("/128"),
        int(said.get("persistent_keepalive_interval", "0")),
        answered=int(said.get("last_handshake_time_sec", "0")) > 0,
        received_bytes=int(said.get("rx_bytes", "0")),
        sent_bytes=int(said.get("tx_bytes", "0")),
    )


def _enlarge_receive_buffers(pid: int, done: frozenset[str]) -> frozenset[str]:
    """Enlarge the receive buffers of a process's UDP sockets, except for those in `done`; returns all open ones.

    The host's default holds fewer than 100 packets. Whenever wireguard-go does not get the CPU at once, packets are lost,
    and a TCP stream slows down. Newer versions enlarge their buffers themselves. For older ones we duplicate the sockets
    out of the process (pidfd_getfd(2), Linux 5.6), and set the buffer size there. Raises OSError.
    """
    open_now = dict(sockets_of(pid))
    new = {name: number for name, number in open_now.items() if name not in done}
    if new:
        process = open_pidfd(pid)
        try:
            for number in new.values():
                _enlarge(process, number)
        finally:
            os.close(process)
    return frozenset(open_now)


def _enlarge(process: int, number: int) -> None:
    taken = _libc.syscall(_PIDFD_GETFD, process, number, 0)
    if taken < 0:
        if (error := ctypes.get_errno()) == errno.EBADF:
            return  # closed meanwhile, like the connections over which we set it up
        raise OSError(error, os.strerror(error))
    with socket.socket(fileno=taken) as opened:
        if opened.type == socket.SOCK_DGRAM and opened.family in (socket.AF_INET, socket.AF_INET6):
            opened.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, TUNNEL_RECEIVE_BUFFER_BYTES)
