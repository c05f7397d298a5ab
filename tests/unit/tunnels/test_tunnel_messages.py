"""What WireGuard is told, and what is understood of what it says: of the kernel's make, and of wireguard-go's."""

import socket
import struct
from base64 import b64encode
from typing import Any

import pytest

from agent.network.io.netlink import attribute_list, attributes
from agent.tunnels.io import kernel_messages, keys, wireguard_go
from agent.tunnels.io.keys import public_of
from agent.tunnels.plan import RemovePeer, SetPeer
from agent.tunnels.state import WireGuardPeer

KEY = b64encode(bytes(range(32))).decode()
ADDRESS = "fd00::7"
# of linux/wireguard.h
DEVICE_NAME, DEVICE_PEERS = 2, 8
PEER_KEY, PEER_FLAGS, PEER_ENDPOINT, PEER_KEEPALIVE, PEER_ALLOWED = 1, 3, 4, 5, 9
REMOVE_ME, REPLACE_ALLOWED, UPDATE_ONLY = 1, 2, 4
ALLOWED_FAMILY, ALLOWED_ADDRESS, ALLOWED_PREFIX = 1, 2, 3


def encoded(*attrs: tuple[str, Any]) -> bytes:
    made = kernel_messages.message(1, "d", *attrs)
    made.encode()
    return bytes(made.data)


def inside(step: SetPeer | RemovePeer) -> dict[int, bytes]:
    """The attributes of the only peer of a message."""
    said = attributes(encoded(("WGDEVICE_A_PEERS", [{"attrs": list(kernel_messages.peer(step))}]))[20:])
    assert said[DEVICE_NAME] == b"d\0"
    ((_, body),) = attribute_list(said[DEVICE_PEERS])
    return attributes(body)


@pytest.mark.parametrize(
    ("endpoint", "packed"),
    [
        ("192.0.2.1:4793", struct.pack("=H", socket.AF_INET) + b"\x12\xb9\xc0\x00\x02\x01" + bytes(8)),
        (
            "[fd00::1]:4793",
            struct.pack("=H", socket.AF_INET6)
            + b"\x12\xb9"
            + bytes(4)
            + b"\xfd"
            + bytes(14)
            + b"\x01"
            + bytes(4),
        ),
    ],
)
def test_a_new_peer_is_encoded_with_all_settings(endpoint: str, packed: bytes) -> None:
    said = inside(SetPeer("d", KEY, endpoint, ADDRESS, 1, new=True))
    assert said[PEER_KEY] == bytes(range(32))
    assert said[PEER_FLAGS] == struct.pack("=I", REPLACE_ALLOWED)
    assert said[PEER_ENDPOINT] == packed
    assert said[PEER_KEEPALIVE] == struct.pack("=H", 1)
    ((_, allowed),) = attribute_list(said[PEER_ALLOWED])
    assert attributes(allowed) == {
        ALLOWED_FAMILY: struct.pack("=H", socket.AF_INET6),
        ALLOWED_ADDRESS: socket.inet_pton(socket.AF_INET6, ADDRESS),
        ALLOWED_PREFIX: b"\x80",
    }


def test_a_change_of_a_peer_touches_nothing_else() -> None:
    said = inside(SetPeer("d", KEY, keepalive_s=0))
    assert said[PEER_FLAGS] == struct.pack("=I", UPDATE_ONLY)
    assert said.keys() == {PEER_KEY, PEER_FLAGS, PEER_KEEPALIVE}
    assert inside(RemovePeer("d", KEY)) == {
        PEER_KEY: bytes(range(32)),
        PEER_FLAGS: struct.pack("=I", REMOVE_ME),
    }


def listed(key: bytes, handshake_s: int) -> dict[str, Any]:
    """A peer as the kernel lists it."""
    allowed = [
        ("WGALLOWEDIP_A_FAMILY", 10),
        ("WGALLOWEDIP_A_IPADDR", socket.inet_pton(socket.AF_INET6, ADDRESS)),
    ]
    attrs = [
        ("WGPEER_A_PUBLIC_KEY", b64encode(key)),
        ("WGPEER_A_ENDPOINT", {"addr": "192.0.2.1", "port": 4793}),
        ("WGPEER_A_PERSISTENT_KEEPALIVE_INTERVAL", 1),
        ("WGPEER_A_LAST_HANDSHAKE_TIME", {"tv_sec": handshake_s, "tv_nsec": 0}),
        ("WGPEER_A_RX_BYTES", 1234),
        ("WGPEER_A_TX_BYTES", 99),
        ("WGPEER_A_ALLOWEDIPS", [{"attrs": allowed}]),
    ]
    return {"attrs": attrs}


def received(*attrs: tuple[str, Any]) -> Any:
    found = kernel_messages.DeviceListing(encoded(*attrs))
    found.decode()
    return found


def test_a_listing_in_several_messages_is_decoded() -> None:
    own, other = keys.make(3), bytes(reversed(range(32)))
    begun = listed(bytes(range(32)), 5)
    rest = {"attrs": [begun["attrs"][0], begun["attrs"].pop()]}  # its addresses come in the next message
    first = received(
        ("WGDEVICE_A_PRIVATE_KEY", b64encode(own.private_key)),
        ("WGDEVICE_A_LISTEN_PORT", 4794),
        ("WGDEVICE_A_PEERS", [begun]),
    )
    second = received(("WGDEVICE_A_PEERS", [rest, listed(other, 0)]))
    tuned = kernel_messages.decode_device([first, second])
    assert (tuned.public_key, tuned.port) == (own.public_key, 4794)
    assert tuned.peers[KEY] == WireGuardPeer("192.0.2.1:4793", ADDRESS, 1, True, 1234, 99)
    assert not tuned.peers[b64encode(other).decode()].answered


def test_the_answer_of_wireguard_go_is_decoded() -> None:
    own = keys.make(0)
    said = [
        ("private_key", own.private_key.hex()),
        ("listen_port", "4793"),
        ("public_key", bytes(range(32)).hex()),
        ("endpoint", "192.0.2.1:4793"),
        ("last_handshake_time_sec", "17"),
        ("rx_bytes", "1234"),
        ("persistent_keepalive_interval", "1"),
        ("allowed_ip", f"{ADDRESS}/128"),
        ("public_key", bytes(32).hex()),
        ("last_handshake_time_sec", "0"),
        ("errno", "0"),
    ]
    tuned = wireguard_go.decode_device(said)
    assert (tuned.public_key, tuned.port) == (own.public_key, 4793)
    assert tuned.peers[KEY] == WireGuardPeer("192.0.2.1:4793", ADDRESS, 1, answered=True, received_bytes=1234)
    assert tuned.peers[b64encode(bytes(32)).decode()] == WireGuardPeer("", "")


def test_a_device_without_a_key_says_so() -> None:
    assert wireguard_go.decode_device([("private_key", bytes(32).hex()), ("errno", "0")]).public_key == ""
    assert public_of(bytes(32)) == ""


@pytest.mark.parametrize("endpoint", ["192.0.2.1:4793", "[fd00::1]:4794"])
def test_endpoints_are_encoded_and_decoded(endpoint: str) -> None:
    assert kernel_messages.endpoint_of(inside(SetPeer("d", KEY, endpoint))[PEER_ENDPOINT]) == endpoint
