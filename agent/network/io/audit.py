"""Audits a node's networks: the findings are derived from the plan that would repair them."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass

from agent.audit_result import AuditResult
from covey.io.netns import PinnedProcess
from covey.model.diagnosis.audit import Finding

from .. import names
from ..audit_findings import audit_findings, count_elements
from ..desired import NetworkFacts, desired_namespaces
from ..plan import plan
from ..self_managed import as_built
from ..state import NODE
from .netns_channels import NetnsChannels
from .nftables import readback
from .nftables.messages import FAMILY_NAMES
from .observe import observe_node, with_sysctls

_OURS = "covey_"


@dataclass(frozen=True, slots=True)
class AuditExclusions:
    """What is not audited: blocked networks, with the reasons, and the namespaces of tasks on them."""

    networks: Mapping[str, str]
    namespaces: Collection[str]


def audit_namespaces(
    channels: NetnsChannels,
    facts: NetworkFacts,
    excluded: AuditExclusions,
    processes: Mapping[str, PinnedProcess],
) -> AuditResult:
    """Compare everything that is there with what should be; raises OSError if it cannot be read."""
    try:
        return _compare(channels, facts, excluded, processes)
    except OSError:
        channels.close()  # a late reply must not be mistaken for the reply to the next request
        raise


def _compare(
    channels: NetnsChannels,
    facts: NetworkFacts,
    excluded: AuditExclusions,
    processes: Mapping[str, PinnedProcess],
) -> AuditResult:
    found = observe_node(channels)
    want = desired_namespaces(facts)
    have = {
        name: with_sysctls(channels, name, each, want.get(name))
        for name, each in found.node.items()
        if name not in excluded.namespaces
    }
    built = {task: want[task] for task, sandbox in facts.sandboxes.items() if sandbox.self_managed}
    steps = plan(as_built(have, want, built), want, found.unbound)

    return AuditResult(
        count_elements(want),
        (
            *audit_findings(steps, have),
            *_unknown_tables(channels),
            *(
                Finding("namespace", name, "is not the one that the container is in")
                for name in channels.misplaced(
                    {id: each for id, each in processes.items() if id in found.node}
                )
            ),
            *(
                Finding("network", id, f"is blocked on this node, with its tasks: {why}")
                for id, why in excluded.networks.items()
            ),
        ),
    )


def _unknown_tables(channels: NetnsChannels) -> Iterator[Finding]:
    """Tables in the node's own namespace with a name like ours that this version does not create."""
    known = names.TABLES | names.LINK_TABLES | {names.TUNNELS_TABLE, names.BRIDGE_TABLE}
    for number, name in sorted(readback.list_tables(channels.netfilter(NODE))):
        if name.startswith(_OURS) and name.removesuffix("6") not in known:
            command = f"nft delete table {FAMILY_NAMES.get(number, '')} {name}"
            yield Finding(
                "rule", "the node", f"table {name} is unknown to this version; remove it with `{command}`"
            )
