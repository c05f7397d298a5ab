"""Tests that any input is parsed or refused, and that formatted values can be parsed again."""

from collections.abc import Callable
from contextlib import suppress
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from covey.errors import InvalidArgument
from covey.model import quantity
from covey.model.specs import PortConfig
from covey.parse import (
    addresses,
    amounts,
    container,
    environment,
    mounts,
    pairs,
    placement,
    ports,
    registry_login,
)

READERS: list[Callable[[str], Any]] = [
    quantity.duration_ns,
    quantity.size_bytes,
    amounts.nano_cpus,
    ports.publish,
    mounts.mount,
    pairs.key_value,
    addresses.attachment,
    addresses.host_entry,
    addresses.manager_address,
    addresses.subnet,
    container.ulimit,
    placement.constraint,
    placement.preference,
    container.command,
    container.image,
    amounts.tail,
    lambda text: amounts.since_ns(text, 10**18),
    lambda text: environment.variable(text, {}),
    lambda text: environment.env_file(text, "file", {}),
    lambda text: registry_login.find_login(
        "nginx", {"file": text.encode("utf-8", "surrogatepass")}, lambda *_: None
    ),
]
TYPED = st.text(max_size=40) | st.text("0123456789abcsmhkg:/.,=-_[]\"' tylpeourc", max_size=40)


@pytest.mark.parametrize("read", READERS)
@given(text=TYPED)
def test_any_text_is_parsed_or_refused(read: Callable[[str], Any], text: str) -> None:
    with suppress(InvalidArgument):
        read(text)


@given(st.integers(0, 2**62))
def test_durations_and_sizes_can_be_parsed_again(number: int) -> None:
    assert quantity.duration_ns(quantity.duration_text(number)) == number
    assert quantity.size_bytes(quantity.size_text(number)) == number


@given(st.integers(1, 65000), st.integers(1, 65000), st.integers(0, 50), st.sampled_from(["tcp", "udp"]))
def test_a_port_range_gives_each_port(published: int, target: int, more: int, protocol: str) -> None:
    text = f"{published}-{published + more}:{target}-{target + more}/{protocol}"
    expected = [
        found
        for n in range(more + 1)
        for found in ports.publish(f"target={target + n},published={published + n},protocol={protocol}")
    ]
    assert list(ports.publish(text)) == expected
    assert all(isinstance(port, PortConfig) for port in expected)
