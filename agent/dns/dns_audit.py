"""Compares what the DNS server serves with what the agent has published."""

from collections.abc import Mapping
from dataclasses import dataclass
from hashlib import blake2b

from agent.audit_result import AuditResult
from covey.model.diagnosis.audit import Finding
from covey.model.networks.tables import NetworkTable

from .codec import Records
from .feed import Serving
from .zone import Zone


@dataclass(frozen=True, slots=True)
class PublishedState:
    """What had been published when the server was asked: tables, and containers to serve."""

    tables: Mapping[str, NetworkTable]
    task_ids: frozenset[str]


def zone_digest(names: Mapping[bytes, Records], reverse: Mapping[bytes, tuple[str, ...]]) -> str:
    """A digest of all names in a zone with their addresses. The order of addresses makes no difference."""
    digest = blake2b(digest_size=16)
    for name in sorted(names):
        found = names[name]
        digest.update(repr((name, found.ttl_s, sorted(map(str, found.addresses)))).encode())
    for name in sorted(reverse):
        digest.update(repr((name, sorted(reverse[name]))).encode())
    return digest.hexdigest()


def expected_digest(table: NetworkTable) -> str:
    """The digest of a table's names, computed from the table. Raises ValueError if an address in it is not valid."""
    zone = Zone()
    zone.set_table(table)
    return zone_digest(zone.names, zone.reverse)


def compare_served(published: PublishedState, expected: Mapping[str, str], serving: Serving) -> AuditResult:
    """Compare. `expected` has the digests of the published tables, by network."""
    findings = [
        *_zones(expected, serving.zones),
        *(
            Finding("DNS", id, "the DNS server does not serve its container")
            for id in sorted(published.task_ids - set(serving.task_ids))
        ),
        *(
            Finding("DNS", id, "the DNS server serves it, but it has no container here")
            for id in sorted(set(serving.task_ids) - published.task_ids)
        ),
        *(
            Finding("DNS", id, f"its port 53 is not redirected to the DNS server: {why}")
            for id, why in sorted(serving.unled.items())
        ),
    ]
    rows = sum(len(each.endpoints) + len(each.services) for each in published.tables.values())
    return AuditResult(rows + len(published.task_ids), tuple(findings))


def _zones(expected: Mapping[str, str], served: Mapping[str, str]) -> list[Finding]:
    found = []
    for id in sorted(expected.keys() | served.keys()):
        if id not in served:
            found.append(Finding("DNS", f"network {id}", "the DNS server does not serve its names"))
        elif id not in expected:
            found.append(
                Finding("DNS", f"network {id}", "the DNS server serves its names, but it is not on this node")
            )
        elif served[id] != expected[id]:
            found.append(
                Finding("DNS", f"network {id}", "names resolve to different addresses than in its table")
            )
    return found
