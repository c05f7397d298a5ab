"""Waits until DNS no longer sends clients to a host that is about to reboot, and until it does again.

The leader withdraws a node while its reboot is stored and it has not rebooted. So the command only watches.
"""

import asyncio
import time
from dataclasses import dataclass

from click import echo

from cli.app import print_warnings
from covey.client.cluster import ClusterClient
from covey.errors import FailedPrecondition
from covey.io.waiting import Poll
from covey.model.names import listed, node_name
from covey.model.objects import AddressRecords, Node
from covey.model.quantity import duration_text
from covey.model.route_certificates import minute_text
from covey.model.routing.address_records import AddressState, WantedAddresses, wanted_addresses
from covey.wording.address_records import error_text, ttl_text

from .any_manager import AnyManager

_POLL_S = 1.0
_UNDECIDED = (AddressState.PUBLISHED, AddressState.UNTESTED, AddressState.RETURNING)


@dataclass(frozen=True, slots=True)
class DnsWithdrawal:
    """Does nothing in a cluster that keeps no address records. Each wait takes at most `timeout_ns`."""

    managers: AnyManager
    timeout_ns: int

    async def _look(self) -> tuple[AddressRecords, list[Node]]:
        cluster = await self.managers.call(ClusterClient.cluster)
        if cluster.address_records is None or cluster.is_paused:
            return AddressRecords(), []
        return cluster.address_records, await self.managers.call(ClusterClient.nodes)

    async def plan(self, node: Node) -> list[str]:
        """Say what a reboot of a node would mean for DNS."""
        records, nodes = await self._look()
        wanted = wanted_addresses(records, nodes)
        own = (
            frozenset(each.address for each in records.addresses if each.node_id == node.id) & wanted.present
        )
        if not own:
            return []
        if not WantedAddresses(wanted.present - own, own, wanted.healthy - own).removable(wanted.present):
            return ["during the reboot, it stays in DNS, because no other node is published"]
        wait_s, warnings = self._wait_s(records)
        return [
            "before the reboot, withdraw it from DNS" + (f", and wait {ttl_text(wait_s)}" if wait_s else ""),
            *warnings,
        ]

    def _wait_s(self, records: AddressRecords) -> tuple[int, list[str]]:
        """Return how long resolvers may keep an address, as far as that can be waited for; and warnings of the rest."""
        now_ns, waits_s, warnings = time.time_ns(), [0], list[str]()
        for each in records.names:
            earlier_s = -((now_ns - each.cached_until_ns) // 10**9)
            waits_s += [wait_s for wait_s in (each.ttl_s, earlier_s) if wait_s * 10**9 <= self.timeout_ns]
            if max(each.ttl_s, earlier_s) * 10**9 > self.timeout_ns:
                ttl = f"the TTL of {each.name}, {ttl_text(each.ttl_s)},"
                if earlier_s > each.ttl_s:
                    ttl = f"the earlier TTL of {each.name}, which lasts until {minute_text(each.cached_until_ns)},"
                warnings.append(
                    f"{ttl} is too long to wait for with --timeout {duration_text(self.timeout_ns)}; some clients will "
                    "try the host while it reboots"
                )
        return max(waits_s), warnings

    async def until_withdrawn(self, node: Node) -> None:
        """Wait until the name servers lack a node whose reboot is stored, and then for the TTL."""
        name, poll, withdrawn = node_name(node), Poll(_POLL_S, self.timeout_ns / 1e9), set[str]()
        told = set[str]()
        while True:
            records, nodes = await self._look()
            if not any(each.id == node.id and each.reboot for each in nodes):
                return  # the feature is off, or somebody has ended the reboot
            wanted, own = (
                wanted_addresses(records, nodes),
                [e for e in records.addresses if e.node_id == node.id],
            )
            served = {address for each in records.names for address in each.addresses}
            known = (each for each in own if each.is_tested or each.address in served)
            rebooting = {each.address for each in known if each.state == AddressState.REBOOTING}
            if (going := wanted.removable(rebooting | wanted.healthy)) and not withdrawn:
                echo(f"{name}: withdrawing it from DNS")
            withdrawn |= going
            # Even a name that lacks the address now may have a call under way that adds it.
            is_done = not going or (not going & served and all(each.is_settled for each in records.names))
            if is_done and not any(each.state in _UNDECIDED for each in own):
                break
            errors = {error_text(each) for each in records.names if each.error}
            print_warnings(sorted(errors - told))
            told |= errors
            if not await poll.again():
                raise self._stuck(f"{name} is not rebooted, because it is still in DNS", records)
        if staying := [each.address for each in own if each.address in served]:
            print_warnings(
                [f"{name} stays in DNS with {listed(staying)}, because no other node can replace it now"]
            )
        if withdrawn:
            wait_s, warnings = self._wait_s(records)
            print_warnings(warnings)
            if wait_s:
                echo(f"{name}: waiting {ttl_text(wait_s)}, until resolvers have forgotten it")
                await asyncio.sleep(wait_s)

    async def until_published(self) -> None:
        """Wait until all nodes that are healthy again are in DNS."""
        poll, awaited = Poll(_POLL_S, self.timeout_ns / 1e9), set[str]()
        while True:
            records, nodes = await self._look()
            healthy = wanted_addresses(records, nodes).healthy
            missing = healthy - healthy.intersection(*(each.addresses for each in records.names))
            rebooted = {each.id for each in nodes if each.reboot is not None}
            names = {
                each.node_name
                for each in records.addresses
                if each.address in missing
                or each.state == AddressState.RETURNING
                or (each.node_id in rebooted and each.state in (AddressState.REBOOTING, AddressState.DOWN))
            }
            # A name has an address once one of its servers gives it, but is settled only once all do.
            if not names and (not awaited or all(each.is_settled for each in records.names)):
                return
            if not awaited:
                echo(f"{listed(sorted(names))}: waiting until it is published in DNS again")
            awaited = names or awaited
            if not await poll.again():
                raise self._stuck(f"{listed(sorted(awaited))} is not in DNS again", records)

    def _stuck(self, what: str, records: AddressRecords) -> FailedPrecondition:
        errors = "".join(f"; {error_text(each)}" for each in records.names if each.error)
        return FailedPrecondition(
            f"{what} after {duration_text(self.timeout_ns)}{errors}; see `covey route dns show`, then run this command "
            "again; to go on without DNS, first run: covey route dns disable"
        )
