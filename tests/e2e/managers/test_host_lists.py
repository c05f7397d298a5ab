"""Several managers in `COVEY_HOST`."""

import os
import subprocess

import pytest

from devcluster import nodes
from devcluster.fabric import Fabric
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.managers import several_managers
from tests.support.commands import warm_covey
from tests.support.waiting import TIMEOUT_S

pytestmark = pytest.mark.root


def covey(dev: DevCluster, hosts: str, *words: str) -> "subprocess.CompletedProcess[str]":
    listed = ",".join(f"unix://{dev.paths.socket(each)}" for each in hosts.split())
    return warm_covey.run(words, os.environ | {"COVEY_HOST": listed}, TIMEOUT_S)


def test_the_first_manager_that_answers_is_taken(dev: DevCluster) -> None:
    done = covey(dev, "gone w1 m1", "node", "ls", "-q")
    assert (done.returncode, len(done.stdout.split())) == (0, 3)
    (note,) = done.stderr.splitlines()
    assert note.startswith(f"Note: using unix://{dev.paths.socket('m1')} instead of ")
    assert "this node is not a manager" in note
    assert covey(dev, "m1 gone", "service", "ls").stderr == ""
    refused = covey(dev, "m1 w1", "node", "update", "--availability", "drain", "self")
    assert (refused.returncode, "names 2 hosts" in refused.stderr) == (2, True)


@pytest.mark.campaign
@pytest.mark.timeout(600)
def test_a_manager_that_hangs_or_has_no_quorum_is_passed_over() -> None:
    with several_managers("list", workers=0) as dev:

        def reporter(hosts: str) -> str:
            return covey(dev, hosts, "cluster", "status").stdout.partition("Reported by: ")[2][:2]

        assert reporter("m1 m2 m3") == "m1"
        Fabric(dev.paths).cut("m1")
        dev.until("m2 to be taken", lambda: reporter("m1 m2") == "m2")
        assert "it has no quorum" in covey(dev, "m1 m2", "service", "ls").stderr
        assert reporter("gone m1") == "m1", "without a quorum, it can still say what is wrong"
        nodes.pause(dev.paths, "m1")
        try:
            assert covey(dev, "m1 m2", "network", "create", "made").returncode == 0
        finally:
            nodes.resume(dev.paths, "m1")
