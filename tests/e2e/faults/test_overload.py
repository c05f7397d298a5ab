"""More than the machine can do at once makes the managers slow, but never wrong. Agents are stand-ins."""

import pytest

from covey import limits
from tests.bench.large_cluster import large_cluster

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.overload, pytest.mark.timeout(1_800)]

NODES, TASKS, DEAD_NODES = 1_000, 10_000, 100


@pytest.mark.parametrize("etcd", [False, True], ids=["raft", "etcd"])
def test_the_leader_dies_and_then_a_tenth_of_the_nodes(etcd: bool) -> None:
    with large_cluster(managers=3, etcd=etcd) as large, large.listing_nodes(large.follower):
        large.join(NODES)
        assert large.deploy(TASKS).totals["tasks started"] == TASKS

        returning = large.kill_leader().totals + large.rest().totals
        assert (returning["tasks started"], returning["tasks stopped"]) == (0, 0)
        assert not large.marked_down()

        replaced = large.kill_nodes(DEAD_NODES).totals
        assert 0 < replaced["tasks started"] < TASKS / 5
        assert replaced["tasks stopped"] == 0
        assert len(large.marked_down()) == DEAD_NODES

        updated = large.update_published_service().totals
        assert updated["stopped before withdrawn"] == 0


def test_hosts_behind_one_address_all_join() -> None:
    hosts = 2 * limits.bootstrap_host_burst
    with large_cluster(one_address=True) as large:
        large.join(hosts)
        assert len(large.ask(lambda client: client.nodes())) == hosts + 1
        assert "joins are being delayed" in large.paths.log("m1").read_text()
