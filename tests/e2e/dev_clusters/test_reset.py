"""What a test changes on the shared cluster does not reach the next one."""

import pytest

from tests.support.clusters.dev_cluster import DevCluster

pytestmark = [pytest.mark.root, pytest.mark.campaign]


def test_the_settings_of_nodes_and_of_the_cluster_are_set_back(dev: DevCluster) -> None:
    def nodes() -> dict[str, object]:
        return {node.id: node.spec for node in dev.call(lambda client: client.nodes())}

    specs, settings = nodes(), dev.settings()
    drained = ("--availability", "drain", "--drain-deadline", "0s", "--routes", "deny", "--label-add", "a=b")
    dev.covey("node", "update", *drained, "w2")
    dev.covey(
        "cluster", "update", "--task-history-limit", "1", "--rebalance-after", "5m", "--ingress", "open"
    )
    dev.covey("cluster", "update", "--new-node-routes", "deny", "--route-http-port", "8080")
    dev.covey("cluster", "update", "--route-proxy-protocol", "192.0.2.0/24")
    dev.replace_ingress("--subnet", "10.250.0.0/24")

    dev.reset()
    dev.restore_settings(settings)
    assert (nodes(), dev.settings()) == (specs, settings)
