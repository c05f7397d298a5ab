"""Keeps the processes of a cgroup from the subnets of `block-subnet`, except for DNS.

Steps use the host's network, where the rules for tasks do not see them. A firewall rule for their cgroup would outlive a
killed build, and a saved copy of it would not load at boot. So this is a BPF program, which ends with the cgroup.
Instructions are those of RFC 9669; the other numbers are from linux/bpf.h.
"""

import ctypes
import os
import struct
from collections.abc import Iterator, Sequence
from ipaddress import ip_network
from pathlib import Path
from typing import NamedTuple

from covey.io.syscalls import bpf

_PROG_LOAD, _PROG_ATTACH, _CGROUP_SKB, _INET_EGRESS, _ALLOW_MULTI = 5, 8, 8, 1, 2
_MOVE, _MOVE_REGISTER, _ADD, _AND_32 = 0xB7, 0xBF, 0x07, 0x54
_LOAD_WORD, _LOAD_HALF, _LOAD_BYTE = 0x61, 0x69, 0x71
_IF_UNEQUAL, _CALL, _EXIT = 0x56, 0x85, 0x95  # the first compares 32 bits
_STACK, _PACKET_PROTOCOL, _LOAD_BYTES = 10, 16, 26
_COPY = -48  # where on the stack the headers are copied to
_TCP, _UDP, _DNS_PORT = 6, 17, 53


class _Header(NamedTuple):
    """An IP header without options: its first byte under a mask, and the offsets of its fields."""

    version: int
    ether_type: int
    first_mask: int
    first: int
    protocol: int
    destination: int
    size: int


_HEADERS = (_Header(4, 0x0800, 0xFF, 0x45, 9, 16, 20), _Header(6, 0x86DD, 0xF0, 0x60, 6, 24, 40))


def block_subnets(cgroup: Path, subnets: Sequence[str]) -> None:
    """Drop what the processes in and below a cgroup of v2 send to these subnets. Raises `OSError`."""
    code = b"".join(_program(subnets))
    text, no_license = ctypes.create_string_buffer(code), ctypes.create_string_buffer(1)
    addresses = ctypes.addressof(text), ctypes.addressof(no_license)
    program = bpf(_PROG_LOAD, struct.pack("=IIQQ", _CGROUP_SKB, len(code) // 8, *addresses))
    try:
        folder = os.open(cgroup, os.O_RDONLY | os.O_DIRECTORY)
        try:
            bpf(_PROG_ATTACH, struct.pack("=IIII", folder, program, _INET_EGRESS, _ALLOW_MULTI))
        finally:
            os.close(folder)
    finally:
        os.close(program)


def _op(code: int, target: int = 0, source: int = 0, offset: int = 0, value: int = 0) -> bytes:
    return struct.pack("<BBhI", code, source << 4 | target, offset, value & 0xFFFFFFFF)


def _loaded(wire: bytes) -> int:
    """The number in a register that has loaded these bytes."""
    return int.from_bytes(wire, "little")


def _return(*, passes: bool) -> list[bytes]:
    return [_op(_MOVE, 0, value=int(passes)), _op(_EXIT)]


def _if(load: bytes, mask: int, value: int, then: list[bytes]) -> list[bytes]:
    return [load, _op(_AND_32, 0, value=mask), _op(_IF_UNEQUAL, 0, offset=len(then), value=value), *then]


def _field(load: int, offset: int) -> bytes:
    return _op(load, 0, _STACK, _COPY + offset)


def _program(subnets: Sequence[str]) -> Iterator[bytes]:
    for header in _HEADERS:
        family = _op(_LOAD_WORD, 0, 1, _PACKET_PROTOCOL)
        yield from _if(
            family, 0xFFFF, _loaded(header.ether_type.to_bytes(2)), list(_of_family(header, subnets))
        )
    yield from _return(passes=True)


def _of_family(header: _Header, subnets: Sequence[str]) -> Iterator[bytes]:
    yield from (_op(_MOVE, 2), _op(_MOVE_REGISTER, 3, _STACK), _op(_ADD, 3, value=_COPY))
    yield from (_op(_MOVE, 4, value=header.size + 4), _op(_CALL, value=_LOAD_BYTES))
    for protocol in (_TCP, _UDP):
        dns = _if(
            _field(_LOAD_HALF, header.size + 2), 0xFFFF, _loaded(_DNS_PORT.to_bytes(2)), _return(passes=True)
        )
        dns = _if(_field(_LOAD_BYTE, header.protocol), 0xFF, protocol, dns)
        yield from _if(_field(_LOAD_BYTE, 0), header.first_mask, header.first, dns)
    for subnet in (each for each in map(ip_network, subnets) if each.version == header.version):
        steps, address, mask = _return(passes=False), subnet.network_address.packed, subnet.netmask.packed
        for at in range(0, len(address), 4):
            word = _field(_LOAD_WORD, header.destination + at)
            steps = _if(word, _loaded(mask[at : at + 4]), _loaded(address[at : at + 4]), steps)
        yield from steps
    yield from _return(passes=True)
