"""People save what `nft list ruleset` prints and load it again, as Debian does at boot."""

import re
from pathlib import Path

import pytest

from agent.network.io.netlink import NETLINK_NETFILTER, NetlinkChannel
from agent.network.io.nftables.transactions import commit
from agent.network.ops import ReplaceTable
from agent.network.state import NODE
from agent.tunnels.guard import guard_nft_table
from agent.tunnels.state import Guard
from covey.model.specs import PortConfig
from covey.model.states import Affinity, EndpointState, MeshMode, Protocol
from tests.support.networks.network_bed import HOST_PORTS, PUBLISHED, Bed, run_in
from tests.support.networks.network_traffic import ask_tcp, ask_udp, names_of
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root

THEIRS = "table inet theirs { chain input { type filter hook input priority 0; tcp dport 23 drop; }; }"
MORE_PORTS = (
    PortConfig(target_port=80, published_port=8081, mesh=MeshMode.MASQUERADE, published_address="192.0.2.1"),
    PortConfig(target_port=80, published_port=8082, mesh=MeshMode.MASQUERADE, protocol=Protocol.SCTP),
    PortConfig(target_port=80, published_port=8083, mesh=MeshMode.LOCAL, published_address="::1"),
)


def save(path: Path, file: Path) -> Path:
    file.write_text("flush ruleset\n" + run_in(path, "nft", "list", "ruleset"))
    return file


def words(listing: str) -> list[str]:
    """The words of a listing in no order: sets have none."""
    return sorted(re.split(r"[\s,]+", listing))


def test_all_tables_load_from_their_listing_and_copies_are_replaced(scratch: Path, tmp_path: Path) -> None:
    bed = Bed(scratch, hosts=2, ipv6=True)
    first, second = bed.hosts
    bed.ports += MORE_PORTS

    def served_by() -> set[str]:
        asked = [(ask, to) for ask in (ask_tcp, ask_udp) for to in (first.address, first.ipv6)]
        (names,) = {frozenset(names_of(ask(bed.outside, to, PUBLISHED, 6))) for ask, to in asked}
        assert names_of(ask_tcp(bed.outside, first.address, HOST_PORTS[0].published_port)) == {"t2": 1}
        return set(names)

    try:
        bed.build()
        bed.populate()
        bed.limit("192.0.2.0/24", "224.0.0.0/3", "2001:db8::7/128", "fd00:c0de::/64")
        run_in(first.path, "nft", THEIRS)
        with NetlinkChannel(NETLINK_NETFILTER, first.path) as channel:
            guard = Guard(prefix="fd11::/64", devices=("covey_t0",), vnis=(5003,), vxlan_port=4789)
            assert not commit(channel, ReplaceTable(NODE, guard_nft_table(guard)))
        saved = save(first.path, tmp_path / "nftables.conf")
        bed.affinity = Affinity.CLIENT
        bed.push()
        by_client = save(first.path, tmp_path / "by-client.conf")
        run_in(first.path, "nft", "-f", str(by_client))
        assert "covey_mesh" in first.ask("audit"), "a copy does not count, even of the present table"

        # As at boot: the copies work, and the agent replaces them when it starts.
        first.stop()
        run_in(first.path, "nft", "-f", str(saved))
        assert words(save(first.path, tmp_path / "again.conf").read_text()) == words(saved.read_text())
        assert served_by() == {"t2", "t3"}
        bed.affinity, bed.states["t3"] = Affinity.NONE, EndpointState.DRAINING
        bed.attach(second, "t4", EndpointState.ACTIVE)
        bed.push()
        first.restores = True
        first.start()
        first.reconcile()
        assert served_by() == {"t2", "t4"}
        assert "repaired" not in first.logged()

        run_in(first.path, "nft", "-f", str(saved))
        wait_until("the running agent to replace the copies", lambda: first.ask("audit") == "")
        assert served_by() == {"t2", "t4"}
        assert "tcp dport 23 drop" in run_in(first.path, "nft", "list", "table", "inet", "theirs")
    finally:
        bed.close()
