"""In a clone or with pipx, new code is on the disk before coveyd restarts, and an agent may restart with it."""

from contextlib import ExitStack
from pathlib import Path

import pytest

from devcluster import members
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.managers import several_managers
from tests.support.releases.released import V0_1, V0_2, Release

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]


def processes(dev: DevCluster, *modules: str) -> list[list[int]]:
    return [members.processes_of_module(dev.paths, "m1", module) for module in modules]


# The DNS server of 0.3.0 knows all fields of the tables.
@pytest.mark.parametrize("commit", [V0_2, V0_1], ids=lambda commit: commit[:7])
@pytest.mark.campaign
@pytest.mark.may_crash(r"dns \(\d+\) exited with code 0")
def test_a_new_agent_has_the_old_dns_server_replaced(tmp_path: Path, commit: str) -> None:
    release = Release(tmp_path / "released", commit)
    with ExitStack() as stack:
        with release.for_new_nodes():
            dev = stack.enter_context(several_managers("d", managers=1, workers=0))
        with release.as_command():
            dev.covey("network", "create", "net1")
            dev.create("old", "--network=net1", dev.tools, "idle")
        [coveyd], [server] = processes(dev, "node", "agent.dns")
        assert release.runs(server)
        task = dev.running("old")

        release.folder.rename(tmp_path / "gone")  # from now on, Python finds the checkout
        dev.kill("m1", "manager")  # the new one sends fields that the old server does not know
        dev.kill("m1", "agent")
        dev.until("the end of the old DNS server", lambda: [server] != processes(dev, "agent.dns")[0])
        dev.create("new", "--network=net1", dev.tools, "idle")
        dev.until("the new name", lambda: "Address" in dev.covey("exec", "old", "nslookup", "-type=a", "new"))

        assert processes(dev, "node") == [[coveyd]]
        assert [each.id for each in dev.running("old")] == [each.id for each in task]
        log = dev.paths.log("m1").read_text()
        assert log.count("so that coveyd starts") == 1
        assert 1 <= log.count("on the DNS feed") <= 3, "what the old server says when it refuses"
