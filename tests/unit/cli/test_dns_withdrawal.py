"""What `covey cluster patch` waits for in DNS."""

import asyncio
import time
from collections.abc import Callable
from typing import Any, cast

import pytest

from cli.hosts.any_manager import AnyManager
from cli.hosts.dns_withdrawal import DnsWithdrawal
from covey.client.cluster import ClusterClient
from covey.errors import FailedPrecondition
from covey.model.objects import AddressRecords, Cluster, NodeAddress, PublishedName
from tests.support.planners.published_nodes import serving_node, with_reboot

A, B = "192.0.2.1", "192.0.2.2"
NODE = with_reboot(serving_node(1))


class FakeManagers:
    def __init__(self, cluster: Cluster) -> None:
        self._answers = {ClusterClient.cluster: cluster, ClusterClient.nodes: [NODE, serving_node(2)]}

    async def call(self, act: Callable[..., Any]) -> object:
        return self._answers[act]


def withdrawal(states: str, name: PublishedName, timeout_s: int, *, is_paused: bool = False) -> DnsWithdrawal:
    addresses = (
        NodeAddress(f"192.0.2.{n}", f"n{n}", f"h{n}", e, True) for n, e in enumerate(states.split(), 1)
    )
    cluster = Cluster(address_records=AddressRecords("zones", (name,), tuple(addresses)), is_paused=is_paused)
    return DnsWithdrawal(cast(AnyManager, FakeManagers(cluster)), timeout_s * 10**9)


def served(*addresses: str, ttl_s: int = 600, **more: Any) -> PublishedName:
    return PublishedName("a.test", addresses, ttl_s, is_settled=True, **more)


@pytest.mark.parametrize(
    ("states", "name", "is_paused", "words"),
    [
        ("kept-out published", served(B), False, ""),
        ("published published", served(A, B), True, ""),
        ("last down", served(A), False, f"h1 stays in DNS with {A}"),
        (
            "rebooting published",
            served(B, ttl_s=3600),
            False,
            "the TTL of a.test, 1h, is too long to wait for",
        ),
    ],
)
def test_it_does_not_wait_for_nothing_or_for_too_long(
    states: str, name: PublishedName, is_paused: bool, words: str, capsys: pytest.CaptureFixture[str]
) -> None:
    asyncio.run(withdrawal(states, name, 900, is_paused=is_paused).until_withdrawn(NODE))
    output = capsys.readouterr()
    assert "waiting" not in output.out
    assert words in output.err if words else not output.err


def test_the_plan_counts_an_earlier_ttl() -> None:
    name = served(A, B, ttl_s=60, cached_until_ns=time.time_ns() + 3600 * 10**9)
    step, warning = asyncio.run(withdrawal("published published", name, 900).plan(NODE))
    assert step == "before the reboot, withdraw it from DNS, and wait 1m"
    assert warning.startswith("the earlier TTL of a.test")
    assert "it stays in DNS" in asyncio.run(withdrawal("published down", name, 900).plan(NODE))[0]


def test_a_host_that_is_still_in_dns_is_not_rebooted() -> None:
    with pytest.raises(FailedPrecondition, match=r"h1 is not rebooted.*a\.test: it refuses"):
        asyncio.run(
            withdrawal("rebooting published", served(A, B, error="it refuses"), 0).until_withdrawn(NODE)
        )


@pytest.mark.parametrize("state", ["down", "returning", "published"])
def test_the_next_host_waits_until_the_name_servers_give_this_one(state: str) -> None:
    with pytest.raises(FailedPrecondition, match="h1 is not in DNS again"):
        asyncio.run(withdrawal(f"{state} published", served(B), 0).until_published())
    asyncio.run(withdrawal("published published", served(A, B), 0).until_published())
