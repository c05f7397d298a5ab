"""The commands of the docs' pages that need a running cluster, run on the cluster of the test run."""

from pathlib import Path

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands.pages import ON_A_CLUSTER, check_output, run_commands
from tests.support.runs.campaign import in_campaign

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]


# These take long, and CI has other end-to-end tests of what they say.
SLOW = (
    "use-secrets-and-configs.md",
    "publish-a-port.md",
    "serve-https.md",
    "limit-who-may-connect.md",
    "find-out-why-a-start-is-slow.md",
    "drain-a-node.md",
    "deploy-stacks.md",
    "audit-a-cluster.md",
    "check-health.md",
    "encrypt-a-network.md",
    "find-out-why.md",
    "keep-data.md",
    "make-networks.md",
    "monitor-a-cluster.md",
    "mount-volumes.md",
    "report-a-problem.md",
    "run-commands-in-containers.md",
    "run-a-sidecar.md",
    "run-jobs.md",
    "run-single-containers.md",
    "start-services-in-order.md",
    "update-and-roll-back.md",
    "use-a-registry.md",
)
PAGES = [in_campaign(page) if page.name in SLOW else page for page in ON_A_CLUSTER]


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_the_commands_of_a_page(page: Path, dev: DevCluster) -> None:
    check_output(page, run_commands(page, dev.paths))
