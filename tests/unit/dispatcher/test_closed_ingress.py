"""The setting that closes the ingress network: how it changes, how nodes learn it, and what the status says."""

from msgspec.structs import replace

from covey.model.objects import Cluster, ClusterVersion, Endpoint, Network
from covey.model.specs import NetworkSpec
from manager.control.clusters import update_cluster
from manager.dispatcher.dirty_set import DirtySet
from manager.dispatcher.versioned_table import VersionedTable
from manager.store.draft import Draft
from tests.support.planners.cluster_objects import change, two_nodes_one_service


def test_nodes_learn_each_change_and_an_older_client_changes_nothing() -> None:
    tables, ingress = two_nodes_one_service(), Network(id="in", spec=NetworkSpec(name="in", ingress=True))
    own = Endpoint(id="of-n1", network_id="in", node_id="n1", number=2, addresses=("10.255.0.2",))
    change(tables, ingress, own)
    table = VersionedTable(tables, ingress, ClusterVersion(1, 0))
    for index, (asked, closed) in enumerate([(None, False), (True, True), (None, True), (False, False)], 1):
        (cluster,), draft, dirty = tables.all(Cluster), Draft(tables), DirtySet()
        update_cluster(draft, cluster.meta.version, replace(cluster.spec, closed_ingress=asked))
        dirty.add(tables, tables.commit(draft.transaction()))
        table.update(ingress, dirty.networks["in"], ClusterVersion(1, index))
        assert [row.closed for row in table.whole().endpoints] == [closed]
