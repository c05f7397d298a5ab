"""What `covey cluster patch` refuses before it logs in to any host."""

from pathlib import Path
from tempfile import TemporaryDirectory

from msgspec.structs import replace

from covey.model.objects import Cluster, Node
from manager.store.draft import Draft
from tests.fakes.fake_hosts import FakeHosts
from tests.support.commands.fake_cluster import FakeCluster
from tests.support.runs.leftovers import prefix


def test_moving_back_needs_managers_that_store_the_moves(tmp_path: Path) -> None:
    def as_in_0_7(draft: Draft) -> None:
        for node in list(draft.all(Node)):
            draft.put(replace(node, description=replace(node.description, feature_level=7)))
        (present,) = draft.all(Cluster)
        draft.put(replace(present, feature_level=7))

    hosts = FakeHosts(tmp_path)
    with TemporaryDirectory(prefix=f"{prefix()}-patch-") as root, FakeCluster(Path(root)) as cluster:
        cluster.change(as_in_0_7)
        patch = ("-H", cluster.host, "cluster", "patch", "m1")
        told = hosts.covey(*patch, "--move-back", code=1)
        assert ("--move-back can be used once" in told, "upgrade m1 first" in told) == (True, True), told
        assert hosts.calls == ""
        assert "Could not resolve hostname m1" in hosts.covey(*patch, code=3)
