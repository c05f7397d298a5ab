"""Finds what another program has removed or changed of ours in the host's namespace. Pure."""

from dataclasses import replace

from . import ops
from .audit_findings import audit_findings
from .plan import plan
from .self_managed import as_built
from .state import NODE, Namespaces, Netns

_RESTORING = (
    ops.CreateLink,
    ops.SetLink,
    ops.SetBridgePort,
    ops.AddAddress,
    ops.AddRoute,
    ops.AddBridgeFdbEntry,
    ops.SetVxlanFdbEntry,
    ops.SetNeighbour,
)


def find_damage(seen: Netns, built: Namespaces, self_managed: Namespaces) -> list[str]:
    """Describe what the host's namespace, as it was `seen`, lacks of what was `built`.

    Additions are no damage. Firewall tables and kernel settings have their own checks.
    """
    have = as_built({**built, NODE: replace(seen, nft_states=built[NODE].nft_states)}, built, self_managed)
    steps = [each for each in plan(have, built) if each.netns == NODE and isinstance(each, _RESTORING)]
    return [f"{each.kind} {each.words}" for each in audit_findings(steps, have)]
