"""The setting that closes the ingress network: how it changes, how nodes learn it, and what the status says."""

import pytest
from msgspec.structs import replace

from covey.model.objects import Cluster, ClusterVersion, Endpoint, Network, Node, NodeDescription
from covey.model.specs import ClusterSpec, NetworkSpec
from manager.api.status.advice import notes_on_ingress
from manager.control.clusters import update_cluster
from manager.dispatcher.dirty_set import DirtySet
from manager.dispatcher.versioned_table import VersionedTable
from manager.store.draft import Draft
from tests.support.planners.cluster_objects import change, two_nodes_one_service


def test_nodes_learn_each_change_and_an_older_client_changes_nothing() -> None:
    tables, ingress = two_nodes_one_service(), Network(id="in", spec=NetworkSpec(name="in", ingress=True))
    (cluster,) = tables.all(Cluster)
    own = Endpoint(id="of-n1", network_id="in", node_id="n1", number=2, addresses=("10.255.0.2",))
    change(tables, replace(cluster, feature_level=4), ingress, own)
    table = VersionedTable(tables, ingress, ClusterVersion(1, 0))
    for index, (asked, closed) in enumerate([(None, False), (True, True), (None, True), (False, False)], 1):
        (cluster,), draft, dirty = tables.all(Cluster), Draft(tables), DirtySet()
        update_cluster(draft, cluster.meta.version, replace(cluster.spec, closed_ingress=asked))
        dirty.add(tables, tables.commit(draft.transaction()))
        table.update(ingress, dirty.networks["in"], ClusterVersion(1, index))
        assert [row.closed for row in table.whole().endpoints] == [closed]


@pytest.mark.parametrize(
    ("closed", "node_level", "said"),
    [
        (None, 4, ""),
        (None, 3, "upgrade or remove w1"),
        (True, 3, "upgrade or remove w1"),
        (True, 4, ""),
        (False, 3, ""),
    ],
)
def test_the_status_says_what_keeps_it_open(closed: bool | None, node_level: int, said: str) -> None:
    cluster = Cluster(spec=ClusterSpec(closed_ingress=closed))
    worker = Node(
        description=NodeDescription(hostname="w1", data_address="192.0.2.1", feature_level=node_level)
    )
    notes = list(notes_on_ingress(cluster, [worker, Node(id="has-only-joined")]))
    assert [each.endswith(said) for each in notes] == [True] * bool(said)
