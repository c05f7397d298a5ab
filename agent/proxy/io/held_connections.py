"""Makes new connections wait while HAProxy is replaced.

Their first packets are dropped, so clients send them again after a second, when the new process has its routes. The
firewall table belongs to a socket: the kernel removes it with that, also if the agent is killed.
"""

import logging
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from agent.network.firewall import FILTER, BaseChain, Chain, DestPort, Drop, Family, Hook, IsSyn, NftTable
from agent.network.io.netlink import NETLINK_NETFILTER, NetlinkChannel
from agent.network.io.nftables.transactions import commit
from agent.network.ops import ReplaceTable
from agent.network.state import NODE

_TABLE = "covey-proxy"  # without the prefix of the lasting tables, for which audits look

log = logging.getLogger(__name__)


@contextmanager
def connections_held(ports: Sequence[int]) -> Iterator[None]:
    """Hold back new connections to these TCP ports of the node. Open ones go on."""
    rules = tuple((DestPort("tcp", port), IsSyn(), Drop()) for port in ports)
    chain = Chain("input", rules, BaseChain("filter", Hook.INPUT, FILTER))
    table = NftTable(_TABLE, (chain,), family=Family.INET, is_owned=True)
    with NetlinkChannel(NETLINK_NETFILTER) as channel:
        for failure in commit(channel, ReplaceTable(NODE, table))[:1]:
            log.warning("new connections are refused while HAProxy is replaced, and not held: %s", failure)
        yield
