"""A walk through many conntrack entries holds up no other network change."""

import asyncio
from types import SimpleNamespace

import pytest

from agent.network.io import conntrack
from agent.network.io.conntrack_cleaner import ENTRIES_PER_TURN, ConntrackCleaner
from agent.network.stale_flows import Flow
from covey.model.states import EndpointState
from tests.support.networks.network_facts import ENDPOINT_ADDRESS, VIP, facts

ENTRIES = 10 * ENTRIES_PER_TURN + 1


class BusyNode:
    """Has many flows to an address whose endpoint has left. `turns` counts the entries that each turn decodes."""

    def __init__(self, patch: pytest.MonkeyPatch) -> None:
        self.facts = facts(None, "new", EndpointState.JOINING, "n2")
        self.entries = {b"%d" % number for number in range(ENTRIES)}
        self.turns = list[int]()
        patch.setattr(conntrack, "count", lambda _: len(self.entries))
        patch.setattr(conntrack, "entries", lambda _, **_filter: list(self.entries))
        patch.setattr(conntrack, "open_flows", self._decode)
        patch.setattr(conntrack, "forget", lambda _, gone: self.entries.difference_update(f.id for f in gone))
        channels = SimpleNamespace(netfilter=lambda _: None)
        self.cleaner = ConntrackCleaner(channels, self._run, lambda: self.facts, lambda _: True)

    async def _run(self, work):
        await asyncio.sleep(0)
        self.turns.append(0)
        return work()

    def _decode(self, entries: list[bytes]) -> list[Flow]:
        self.turns[-1] += len(entries)
        self.facts = facts(self.facts, "new", EndpointState.ACTIVE, "n2")  # it must not inherit the rest
        return [Flow(VIP, ENDPOINT_ADDRESS, id=each) for each in entries]


def test_all_stale_entries_are_deleted_in_short_turns(monkeypatch: pytest.MonkeyPatch) -> None:
    node = BusyNode(monkeypatch)

    async def clean() -> None:
        node.cleaner.clean(["net"])
        await node.cleaner.settled()

    asyncio.run(clean())
    assert not node.entries
    assert max(node.turns) == ENTRIES_PER_TURN


def test_an_audit_finds_them_in_short_turns_and_deletes_none(monkeypatch: pytest.MonkeyPatch) -> None:
    node = BusyNode(monkeypatch)
    found = asyncio.run(node.cleaner.audit(["net"]))
    assert found.compared == len(found.findings) == len(node.entries) == ENTRIES
    assert max(node.turns) == ENTRIES_PER_TURN
