"""The rules that a node has with no setting. They are only read: nothing is sent to a metadata address."""

import pytest

from tests.support.clusters.dev_cluster import DevCluster

pytestmark = pytest.mark.root


def test_a_node_blocks_the_metadata_address_and_routes_for_nobody_else(dev: DevCluster) -> None:
    def rules() -> str:
        return dev.exec("w1", "nft", "list", "ruleset")

    dev.until("the rules", lambda: "ip daddr 169.254.169.254 reject" in rules())
    assert "table ip covey_transit" in rules()
