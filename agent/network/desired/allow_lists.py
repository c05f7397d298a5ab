"""Firewall rules that keep clients outside a service's allow list from its published ports. Pure.

They are in the table that translates the port, so one transaction changes both, and no port is ever there without its
list. They see every packet, after the translation, and ask conntrack who has connected to which task. So a narrower
list also cuts open connections, in both directions and whatever port they were made to, and the ICMP errors of routers
pass. A service without a list has no rules here.

The first packet of a connection meets them before the translation too. Only the rules of one hook are certain to be of
one transaction: else a packet could be translated just before a port is removed, and forwarded just after its list is.

Loopback is always admitted. Tasks of this node never are: their addresses differ from start to start, and would be in
a list of private subnets by accident.
"""

from collections.abc import Mapping

from .. import names
from ..firewall import (
    FILTER,
    Accept,
    BaseChain,
    Chain,
    ClientAddress,
    Drop,
    Family,
    Hook,
    Iifname,
    InSubnets,
    IsDnatted,
    IsOriginal,
    Jump,
    KeyKind,
    NftRule,
    ServerJump,
    SourceAddress,
    VerdictMap,
    family_of,
)
from ..networks import Sandbox
from .facts import NetworkFacts
from .forwarding_rules import LOOPBACK
from .service_chains import TablePart, service_chains
from .table_index import TableIndex

_LIMITED = "limited"


def mesh_limits(facts: NetworkFacts, index: TableIndex, family: Family) -> TablePart:
    """What the mesh's table needs for the lists of ports in ingress mode."""
    found = service_chains(
        facts, index, family, _LIMITED, lambda row: _admit(row.allow_from, family) if row.ports else ()
    )
    return _limits(tuple(found.chains.values()), found.elements, family, (IsDnatted(), ServerJump(_LIMITED)))


def host_mode_limits(facts: NetworkFacts, tasks: Mapping[str, Sandbox], family: Family) -> TablePart:
    """What the gateway's table needs for the lists of ports in host mode."""
    chains = {
        facts.gateway.task_address_in(family, task): Chain(
            f"{_LIMITED}-{task}", _admit(each.allow_from, family)
        )
        for task, each in tasks.items()
        if each.allow_from and family in facts.families(each)
    }
    elements = {address: chain.name for address, chain in chains.items()}
    # also what is not translated: a neighbour of this host can route packets to the task's own address
    return _limits(tuple(chains.values()), elements, family, (ServerJump(_LIMITED),))


def before_translation(owner: str, allow_from: tuple[str, ...], family: Family) -> tuple[NftRule, ...]:
    """Rules for the chain of a port whose `owner` is a service or, in host mode, a task."""
    if not allow_from:
        return ()
    return ((SourceAddress(LOOPBACK[family], negated=True), Jump(f"{_LIMITED}-{owner}")),)


def subnets_in(family: Family, subnets: tuple[str, ...]) -> str:
    """Those of the subnets that are of one family, as `InSubnets` takes them."""
    return " ".join(each for each in subnets if family_of(each) is family)


def _admit(allow_from: tuple[str, ...], family: Family) -> tuple[NftRule, ...]:
    """The rules of one list, which only drop. If it has no subnet of the family, nobody is admitted in that."""
    if not allow_from:
        return ()
    if not (listed := subnets_in(family, allow_from)):
        return ((Drop(),),)
    from_tasks = (
        (IsOriginal(), Iifname(each), Drop()) for each in (names.GATEWAY_BRIDGE, names.INGRESS_BRIDGE)
    )
    return (*from_tasks, (InSubnets(listed, of_client=True, negated=True), Drop()))


def _limits(
    chains: tuple[Chain, ...], elements: Mapping[str, str], family: Family, forwarded: NftRule
) -> TablePart:
    if not chains:
        return TablePart()
    sent = (ClientAddress(LOOPBACK[family]), Accept()), (IsDnatted(), ServerJump(_LIMITED))
    output = Chain("limits", sent, BaseChain("filter", Hook.OUTPUT, FILTER))
    return TablePart((forwarded,), (output, *chains), (VerdictMap(_LIMITED, KeyKind.ADDRESS, elements),))
