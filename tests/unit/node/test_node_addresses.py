import socket

import pytest

from covey.errors import FailedPrecondition, InvalidArgument
from node import addresses


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("10.0.0.1", ("10.0.0.1", 2377)),
        ("10.0.0.1:99", ("10.0.0.1", 99)),
        ("m1.example", ("m1.example", 2377)),
        ("[fd00::1]:2377", ("fd00::1", 2377)),
        ("fd00::1", ("fd00::1", 2377)),
        ("fd00::", ("fd00::", 2377)),
        ("[fd00::1]", ("fd00::1", 2377)),
    ],
)
def test_manager_addresses(text: str, expected: tuple[str, int]) -> None:
    assert addresses.manager_address(text, 2377) == expected


@pytest.mark.parametrize(
    "text", ["", ":2377", "m1:", "m1:x", "m1:0", "m1:65535", "m1:99999", "http://m1", "[::1]x"]
)
def test_invalid_manager_addresses(text: str) -> None:
    with pytest.raises(InvalidArgument, match="HOST:PORT"):
        addresses.manager_address(text, 2377)


INTERFACES = {"br0": "10.0.0.1", "eth1": "10.1.0.1", "eth6": "fd00::6"}


def test_the_address_is_chosen_only_if_there_is_exactly_one() -> None:
    assert addresses.choose_advertise_address("", {"br0": "10.0.0.1", "eth6": "fd00::6"}) == "10.0.0.1"
    with pytest.raises(InvalidArgument, match=r"10\.0\.0\.1 \(br0\), 10\.1\.0\.1 \(eth1\)"):
        addresses.choose_advertise_address("", INTERFACES)
    with pytest.raises(FailedPrecondition, match="no IPv4 address except loopback"):
        addresses.choose_advertise_address("", {})


@pytest.mark.parametrize(
    "bridge",
    ["docker0", "docker_gwbridge", "br-0123456789ab", "podman1", "cni-podman0", "virbr0", "covey_gw0"],
)
def test_bridges_of_containers_are_not_the_hosts(bridge: str) -> None:
    both = {bridge: "172.17.0.1", "vmbr0": "10.0.0.1"}
    assert addresses.choose_advertise_address("", both) == "10.0.0.1"
    assert addresses.choose_advertise_address(bridge, both) == "172.17.0.1"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("eth1", "10.1.0.1"),
        ("eth1:2377", "10.1.0.1"),
        ("eth6", "fd00::6"),
        ("10.0.0.9", "10.0.0.9"),
        ("10.0.0.9:2377", "10.0.0.9"),
        ("fd00::9", "fd00::9"),
        ("[fd00::9]:2377", "fd00::9"),
    ],
)
def test_an_address_is_given_as_docker_takes_it(text: str, expected: str) -> None:
    assert addresses.choose_advertise_address(text, INTERFACES) == expected


@pytest.mark.parametrize("text", ["0.0.0.0", "127.0.0.1", "224.0.0.1", "eth7", "10.0.0", "fe80::1%eth0"])
def test_unreachable_addresses_are_not_advertised(text: str) -> None:
    with pytest.raises(InvalidArgument, match="--advertise-addr"):
        addresses.choose_advertise_address(text, {})


def test_the_data_address_is_given_as_an_address_or_an_interface() -> None:
    assert addresses.choose_data_address("", INTERFACES) == ""
    assert addresses.choose_data_address("eth1", INTERFACES) == "10.1.0.1"
    assert addresses.choose_data_address("10.0.0.9", INTERFACES) == "10.0.0.9"
    with pytest.raises(
        InvalidArgument, match="--data-path-addr 'eth9' is neither an IP address nor an interface"
    ):
        addresses.choose_data_address("eth9", INTERFACES)


def test_overlay_packets_use_ipv4() -> None:
    assert addresses.default_data_address("10.0.0.1", {}) == "10.0.0.1"
    assert addresses.default_data_address("fd00::1", {"eth0": "10.0.0.1"}) == "10.0.0.1"
    with pytest.raises(InvalidArgument, match=r"several addresses: .*choose one with --data-path-addr"):
        addresses.default_data_address("fd00::1", {"eth0": "10.0.0.1", "eth1": "10.1.0.1"})


def test_the_error_for_a_used_port_names_it() -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        with pytest.raises(FailedPrecondition, match=f"port {port}/tcp"):
            addresses.require_free("127.0.0.1", port)
    addresses.require_free("127.0.0.1", port)


@pytest.mark.parametrize("text", ["", "0.0.0.0", "0.0.0.0:2377", "[::]:2377", "::"])
def test_managers_listen_on_all_addresses(text: str) -> None:
    assert addresses.choose_listen_address(text, INTERFACES) == addresses.ALL_ADDRESSES


def test_a_manager_can_listen_on_one_address() -> None:
    assert addresses.choose_listen_address("mine:2377", {"mine": "127.0.0.1"}) == "127.0.0.1"
    with pytest.raises(InvalidArgument, match="not an address of this host"):
        addresses.choose_listen_address("192.0.2.1", {})
