"""Readers of logs do not hold up their node."""

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.docker_api.docker_command import shown
from tests.support.docker_api.log_readers import scanning_log

pytestmark = [pytest.mark.root, pytest.mark.timeout(400)]


def test_a_task_starts_and_stops_while_eight_clients_scan_a_full_log(dev: DevCluster) -> None:
    api = dev.paths.docker_socket("m1")
    shown(api, "run", "--detach", "--name=logger", dev.tools, "seq", "200000")
    assert shown(api, "wait", "logger") == ["0"]
    assert shown(api, "logs", "--tail=1", "logger") == ["200000"]
    with scanning_log(api, "logger"):
        assert shown(api, "run", "--rm", dev.tools, "echo", "started") == ["started"]
        assert shown(api, "ps", "--all", "--filter=name=logger", "--format={{.Names}}") == ["logger"]
