"""Keys change while packets are counted: all arrive, even if an agent is killed, and the old keys are dropped."""

import contextlib
import itertools
import os
import signal
import socket
import struct
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from agent.tunnels.io import keys
from covey.io import netns
from tests.support.networks.kernel_view import addresses, routes
from tests.support.networks.tunnel_bed import TunnelBed, TunnelHost, meets, served_by, wait_for_a_clean_audit
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root

_PAUSE_S = 0.002
_SO_RCVBUFFORCE = 33
_NUMBER = struct.Struct(">Q")


class Stream:
    """Numbered packets from one task to another, all the time."""

    def __init__(self, source: Path, target: Path, address: str) -> None:
        self._hearing = netns.socket_inside(target, socket.AF_INET, socket.SOCK_DGRAM)
        self._hearing.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, 8 << 20)
        self._hearing.bind(("0.0.0.0", 4000))
        self._hearing.settimeout(1.0)
        self._saying = netns.socket_inside(source, socket.AF_INET, socket.SOCK_DGRAM)
        self._address = address
        self._stop = threading.Event()
        self.sent = 0
        self.heard = set[int]()
        self._threads = [threading.Thread(target=self._say), threading.Thread(target=self._hear)]
        for each in self._threads:
            each.start()

    def _say(self) -> None:
        for number in itertools.count():
            if self._stop.is_set():
                return
            self._saying.sendto(_NUMBER.pack(number), (self._address, 4000))
            self.sent = number + 1
            time.sleep(_PAUSE_S)

    def _hear(self) -> None:
        while True:
            try:
                self.heard.add(_NUMBER.unpack(self._hearing.recv(100))[0])
            except TimeoutError:
                if self._stop.is_set():
                    return

    def end(self) -> list[int]:
        """Stop; the numbers that were lost."""
        self._stop.set()
        for each in self._threads:
            each.join(10)
        self._hearing.close()
        self._saying.close()
        return sorted(set(range(self.sent)) - self.heard)


@contextmanager
def counted(bed: TunnelBed) -> Iterator[list[Stream]]:
    """Count packets both ways; none may be lost."""
    first, second = bed.members
    one, other = first.task_path("t1"), second.task_path("t2")
    streams = [Stream(one, other, "10.7.0.2"), Stream(other, one, "10.7.0.1")]
    try:
        yield streams
    finally:
        lost = [stream.end() for stream in streams]
    print("sent", [stream.sent for stream in streams])
    assert lost == [[], []]


def generations(host: TunnelHost) -> list[int]:
    return [key.generation for key in host.reported()]


def leads_over(host: TunnelHost, device: str) -> bool:
    """Whether the ways to peers do: those to a link's own addresses are not among them."""
    own = addresses(host.path)
    return any(link == device and to not in own for to, _, link in routes(host.path))


@pytest.mark.campaign
def test_no_packet_is_lost_across_rotations(tunnels: TunnelBed) -> None:
    meets(tunnels)
    with counted(tunnels) as streams:
        for generation in (1, 2):
            tunnels.generation = generation
            tunnels.push()
            for host in tunnels.members:
                device = host.devices[generation % 2]
                wait_until(
                    "a route over the new tunnel", lambda host=host, device=device: leads_over(host, device)
                )
                wait_until(
                    "the old key to be removed", lambda host=host, own=generation: generations(host) == [own]
                )
                old = host.devices[(generation + 1) % 2]
                wait_until("the old key's process to end", lambda old=old: not served_by(old))
                assert [each.generation for each in keys.load(host.state)] == [generation]
        assert all(stream.sent > 1000 for stream in streams)
    for host in tunnels.members:
        wait_for_a_clean_audit(host)


@pytest.mark.campaign
def test_the_old_key_is_kept_while_a_peer_lacks_the_new_one(tunnels: TunnelBed) -> None:
    first, second = tunnels.members
    meets(tunnels)
    with counted(tunnels):
        tunnels.generation = 1
        table = tunnels.table(tunnels.network)
        first.call("apply", table=table)  # and the second has not heard
        time.sleep(4.0)
        assert generations(first) == [0, 1]
        assert leads_over(first, first.devices[0])
        tunnels.push()
        wait_until("both hosts to use the new key", lambda: generations(first) == generations(second) == [1])


@pytest.mark.campaign
def test_a_node_that_was_away_over_rotations_comes_back(tunnels: TunnelBed) -> None:
    first, second = tunnels.members
    meets(tunnels)
    second.stop(signal.SIGKILL)
    for generation in (1, 2, 3):
        tunnels.generation = generation
        tunnels.push()
        if generation == 1:
            meets(tunnels)  # nothing has happened yet to what it knows
    second.start()
    tunnels.reconcile(second)
    tunnels.push()
    meets(tunnels)
    wait_until("the old keys to be removed", lambda: generations(first) == generations(second) == [3])


@pytest.mark.parametrize("pause_s", [0.0, 0.05])
@pytest.mark.campaign
def test_an_agent_killed_while_keys_change_loses_nothing(tunnels: TunnelBed, pause_s: float) -> None:
    first, second = tunnels.members
    meets(tunnels)
    with counted(tunnels):
        tunnels.generation = 1
        table = tunnels.table(tunnels.network)
        second.call("apply", table=table)
        killer = threading.Timer(pause_s, lambda: os.kill(pid, signal.SIGKILL))
        assert first.process is not None
        pid = first.process.pid
        killer.start()
        with contextlib.suppress(Exception):  # whatever shows that it was killed
            first.call("apply", table=table)
        killer.join()
        first.stop(signal.SIGKILL)
        first.start()
        tunnels.reconcile(first)
        tunnels.push()
        wait_until("both hosts to use the new key", lambda: generations(first) == generations(second) == [1])
    for host in tunnels.members:
        wait_for_a_clean_audit(host)


@pytest.mark.campaign
def test_a_process_killed_during_a_key_rotation_is_restarted(tunnels: TunnelBed) -> None:
    first, second = tunnels.members
    meets(tunnels)
    tunnels.generation = 1
    tunnels.push()
    for device in first.devices:
        if pid := served_by(device):
            os.kill(pid, signal.SIGKILL)
    wait_until("both hosts to use the new key", lambda: generations(first) == generations(second) == [1])
    wait_until("a route over the new tunnel", lambda: leads_over(first, first.devices[1]))
    meets(tunnels)
    wait_for_a_clean_audit(first)
