"""Polls which network namespace of a dev cluster holds which addresses, to detect duplicates."""

import socket
import struct
import threading
from collections import defaultdict
from contextlib import suppress
from pathlib import Path
from typing import Self

from covey.io import netns
from devcluster.paths import ClusterPaths

_PAUSE_S = 0.2
_GET_ADDRESSES = struct.Struct("=IHHII BBBBi")  # nlmsghdr and ifaddrmsg
_RTM_GETADDR = 22
_DUMP = 0x301
_DONE = 3
_ERROR = 2
_GLOBAL = 0
_ADDRESS = 1
_LENGTHS: dict[int, int] = {socket.AF_INET: 4, socket.AF_INET6: 16}


class Holders:
    """Polls while it is entered. `seen` has (holder, address) pairs; a holder is a task's id or a node's name.

    `together` has (address, holder, holder) for addresses held twice at the same time, confirmed by a second read.
    """

    def __init__(self, place: ClusterPaths, nodes: list[str]) -> None:
        self.seen: set[tuple[str, str]] = set()
        self.together: set[tuple[str, str, str]] = set()
        self.rounds = 0
        self._place, self._nodes = place, nodes
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._watch, name="holders")

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stopped.set()
        self._thread.join(30)

    def _watch(self) -> None:
        while not self._stopped.wait(_PAUSE_S):
            found = {path: addresses(path) for path in self._paths()}
            self.rounds += 1
            holders = defaultdict[str, list[Path]](list)
            for path, held in found.items():
                for address in held:
                    self.seen.add((path.name, address))
                    holders[address].append(path)
            for address, paths in holders.items():
                if len(paths) > 1 and all(address in addresses(path) for path in paths[:2]):
                    one, other = sorted(path.name for path in paths[:2])
                    self.together.add((address, one, other))

    def _paths(self) -> list[Path]:
        tasks = list[Path]()
        for node in self._nodes:
            with suppress(FileNotFoundError):  # a node that loses power loses this directory
                tasks += (self._place.run(node) / "netns").iterdir()
        return [
            *(each for each in tasks if not each.name.startswith("net-")),
            *map(self._place.netns, self._nodes),
        ]


def addresses(path: Path) -> set[str]:
    """Return a namespace's global IPv4 and IPv6 addresses; none if the namespace is gone."""
    try:
        if not netns.exists(path):
            return set()
        netlink = netns.socket_inside(path, socket.AF_NETLINK, socket.SOCK_RAW, 0)
    except OSError:
        return set()
    with netlink:
        netlink.send(_GET_ADDRESSES.pack(_GET_ADDRESSES.size, _RTM_GETADDR, _DUMP, 1, 0, 0, 0, 0, 0, 0))
        found = set[str]()
        while True:
            reply, at = netlink.recv(65_536), 0
            while at < len(reply):
                length, kind = struct.unpack_from("=IH", reply, at)
                if kind in (_DONE, _ERROR):
                    return found
                found |= _address(reply[at + 16 : at + length])
                at += (length + 3) & ~3


def _address(message: bytes) -> set[str]:
    family, _, _, scope = message[:4]
    at = 8
    while scope == _GLOBAL and family in _LENGTHS and at + 4 <= len(message):
        length, kind = struct.unpack_from("=HH", message, at)
        if kind == _ADDRESS:
            return {socket.inet_ntop(family, message[at + 4 : at + 4 + _LENGTHS[family]])}
        at += (length + 3) & ~3
    return set()
