"""Reads and sets up the kernel's WireGuard devices, over generic netlink by pyroute2.

pyroute2 runs on an event loop, which here lives as long as a request. So do its sockets.
"""

import asyncio
import errno
import os
import socket
import struct
import sys
from base64 import b64encode
from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Any

from pyroute2.netlink import genlmsg
from pyroute2.netlink.exceptions import NetlinkDumpInterrupted, NetlinkError
from pyroute2.netlink.generic import AsyncGenericNetlinkSocket
from pyroute2.netlink.generic import wireguard as wg

from agent.network.io.netlink import (
    NETLINK_TIMEOUT_S,
    NLM_F_ACK,
    NLM_F_DUMP,
    NLM_F_REQUEST,
    attribute_list,
    attributes,
)

from ..plan import RemovePeer, SetPeer
from ..state import WireGuardPeer
from .keys import public_of
from .wireguard import DeviceConfig, TunnelFault

_PEERS_PER_MESSAGE = 200  # an attribute has at most 64 KiB
_READ_TRIES = 5
_PEERS = "WGDEVICE_A_PEERS"
_PEER_KEY, _PEER_ENDPOINT, _PEER_KEEPALIVE, _PEER_HANDSHAKE = 1, 4, 5, 6  # as in linux/wireguard.h
_PEER_RECEIVED, _PEER_SENT, _PEER_ALLOWED, _ALLOWED_ADDRESS = 7, 8, 9, 2

_READ = {"WGDEVICE_A_PRIVATE_KEY": "cdata", "WGDEVICE_A_LISTEN_PORT": "uint16", _PEERS: "cdata"}
_attributes = tuple((name, _READ.get(name, "none")) for name, _ in wg.wgmsg.nla_map)
DeviceListing: Any = type("DeviceListing", (genlmsg,), {"nla_map": _attributes})
"""A device as it is read, with its peers as bytes. They are read each second, and there may be a thousand: pyroute2 takes
0.16 ms for one, `_peer_of` 0.01 ms.
"""


def read(name: str) -> DeviceConfig | None:
    """See `WireGuard.read`."""
    for _ in range(_READ_TRIES):
        try:
            return decode_device(_ask(wg.WG_CMD_GET_DEVICE, NLM_F_DUMP, name))
        except NetlinkDumpInterrupted:  # the device changed while it was read
            continue
        except (NetlinkError, OSError):
            break  # no such device, or of another kind, or no WireGuard here
    return None


def set_key(name: str, private_key: bytes, port: int) -> None:
    """See `WireGuard.set_key`."""
    _set(
        name,
        ("WGDEVICE_A_PRIVATE_KEY", b64encode(private_key)),
        ("WGDEVICE_A_LISTEN_PORT", port),
        ("WGDEVICE_A_FLAGS", wg.WGDEVICE_F_REPLACE_PEERS),
    )


def set_peers(name: str, steps: Iterable[SetPeer | RemovePeer]) -> None:
    """See `WireGuard.set_peers`."""
    peers = [{"attrs": list(peer(step))} for step in steps]
    for first in range(0, len(peers), _PEERS_PER_MESSAGE):
        _set(name, (_PEERS, peers[first : first + _PEERS_PER_MESSAGE]))


def _set(name: str, *settings: tuple[str, Any]) -> None:
    try:
        _ask(wg.WG_CMD_SET_DEVICE, NLM_F_ACK, name, *settings)
    except NetlinkError as error:
        words = "its UDP port is taken" if error.code == errno.EADDRINUSE else error.args[1]
        raise TunnelFault(
            f"the kernel refuses the WireGuard device {name}: {words} (error {os.strerror(error.code)})"
        ) from error


def _ask(command: int, flags: int, name: str, *settings: tuple[str, Any]) -> list[Any]:
    """Send one message about a device, and return the answers. Raises NetlinkError or OSError."""
    return asyncio.run(_exchange(message(command, name, *settings), NLM_F_REQUEST | flags))


async def _exchange(asked: Any, flags: int) -> list[Any]:
    async with asyncio.timeout(NETLINK_TIMEOUT_S), AsyncGenericNetlinkSocket(ext_ack=True) as channel:
        channel.module_err_level = "debug"  # of what it logs if this kernel has no WireGuard
        await channel.bind(wg.WG_GENL_NAME, DeviceListing)
        answers = await channel.nlm_request(asked, msg_type=channel.prid, msg_flags=flags)
        return [each async for each in answers]


def message(command: int, name: str, *settings: tuple[str, Any]) -> Any:
    """A message about a device."""
    made = wg.wgmsg()
    made["cmd"], made["version"] = command, wg.WG_GENL_VERSION
    made["attrs"] = [("WGDEVICE_A_IFNAME", name), *settings]
    return made


def peer(step: SetPeer | RemovePeer) -> Iterator[tuple[str, Any]]:
    """The attributes that set or remove a peer, in pyroute2's words."""
    yield "WGPEER_A_PUBLIC_KEY", step.public_key
    if isinstance(step, RemovePeer):
        yield "WGPEER_A_FLAGS", wg.WGPEER_F_REMOVE_ME
        return
    update = 0 if step.new else wg.WGPEER_F_UPDATE_ONLY
    yield "WGPEER_A_FLAGS", update | (wg.WGPEER_F_REPLACE_ALLOWEDIPS if step.address else 0)
    if step.endpoint:
        host, _, port = step.endpoint.rpartition(":")
        yield "WGPEER_A_ENDPOINT", {"addr": host.strip("[]"), "port": int(port)}
    if step.keepalive_s is not None:
        yield "WGPEER_A_PERSISTENT_KEEPALIVE_INTERVAL", step.keepalive_s
    if step.address:
        allowed = (
            ("WGALLOWEDIP_A_FAMILY", socket.AF_INET6),
            ("WGALLOWEDIP_A_IPADDR", socket.inet_pton(socket.AF_INET6, step.address)),
            ("WGALLOWEDIP_A_CIDR_MASK", 128),
        )
        yield "WGPEER_A_ALLOWEDIPS", [{"attrs": allowed}]


def decode_device(answers: Iterable[Any]) -> DeviceConfig:
    """A device as it was read. A long list of peers comes in several messages, and a peer may go on in the next one."""
    public_key, port = "", 0
    peers: dict[str, WireGuardPeer] = {}
    for answer in answers:
        if private_key := answer.get_attr("WGDEVICE_A_PRIVATE_KEY"):
            public_key = public_of(private_key)
        port = answer.get_attr("WGDEVICE_A_LISTEN_PORT") or port
        for _, each in attribute_list(answer.get_attr(_PEERS) or b""):
            found = attributes(each)
            key = b64encode(found[_PEER_KEY]).decode()
            if _PEER_KEEPALIVE in found:
                peers[key] = _peer_of(found)
            elif key in peers and not peers[key].address:  # that did not fit into the message before
                peers[key] = replace(peers[key], address=_address_of(found))
    return DeviceConfig(public_key, port, peers)


def _peer_of(found: dict[int, bytes]) -> WireGuardPeer:
    return WireGuardPeer(
        endpoint_of(found[_PEER_ENDPOINT]) if _PEER_ENDPOINT in found else "",
        _address_of(found),
        int.from_bytes(found[_PEER_KEEPALIVE], sys.byteorder),
        answered=any(found.get(_PEER_HANDSHAKE, b"")),
        received_bytes=int.from_bytes(found.get(_PEER_RECEIVED, b""), sys.byteorder),
        sent_bytes=int.from_bytes(found.get(_PEER_SENT, b""), sys.byteorder),
    )


def _address_of(found: dict[int, bytes]) -> str:
    """The address that the peer may send from: ours have one, of IPv6."""
    addresses = [attributes(each) for _, each in attribute_list(found.get(_PEER_ALLOWED, b""))]
    own = [each[_ALLOWED_ADDRESS] for each in addresses if len(each.get(_ALLOWED_ADDRESS, b"")) == 16]
    return socket.inet_ntop(socket.AF_INET6, own[0]) if own else ""


def endpoint_of(packed: bytes) -> str:
    """A struct sockaddr_in or sockaddr_in6 as text."""
    family, port = struct.unpack_from("=H", packed)[0], struct.unpack_from(">H", packed, 2)[0]
    if family == socket.AF_INET:
        return f"{socket.inet_ntoa(packed[4:8])}:{port}"
    return f"[{socket.inet_ntop(socket.AF_INET6, packed[8:24])}]:{port}"
