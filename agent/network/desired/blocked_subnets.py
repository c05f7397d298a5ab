"""The firewall table that keeps tasks from the subnets of the node's setting `block-subnet`. Pure.

It sees what tasks send to this host or through it, before any address is translated. Answers to clients in those subnets
pass. So does DNS: some clouds serve it at the address of their metadata.
"""

from collections.abc import Iterable, Sequence

from .. import names
from ..firewall import (
    MANGLE,
    Accept,
    BaseChain,
    Chain,
    DestAddress,
    DestPort,
    Family,
    Hook,
    Iifname,
    IsOriginal,
    Jump,
    NftRule,
    NftTable,
    family_of,
)
from .forwarding_rules import reject_rules

_DNS_PORT = 53
_FROM_TASKS = "from-tasks"


def blocked_subnets_table(family: Family, blocked: Sequence[str], ingress: Iterable[str]) -> NftTable:
    """The table in one family. The subnets of the `ingress` network stay open: other nodes send by its bridge too."""
    bridges = names.GATEWAY_BRIDGE, names.INGRESS_BRIDGE
    received = tuple((Iifname(each), IsOriginal(), Jump(_FROM_TASKS)) for each in bridges)
    rules: tuple[NftRule, ...] = (
        *((DestPort(protocol, _DNS_PORT), Accept()) for protocol in ("udp", "tcp")),
        *((DestAddress(each), Accept()) for each in ingress if family_of(each) is family),
        *(rule for each in blocked if family_of(each) is family for rule in reject_rules(DestAddress(each))),
    )
    chains = (
        Chain("prerouting", received, BaseChain("filter", Hook.PREROUTING, MANGLE)),
        Chain(_FROM_TASKS, rules),
    )
    return NftTable(names.table_name(names.BLOCKED_TABLE, family), chains, family=family)
