"""What Docker's clients read of a container's use, and what the read-only socket keeps to itself."""

import pytest

from covey.errors import PermissionDenied
from covey.v1.usage_pb2 import ContainerUsage, UsageSamples
from gateway.docker_api.local.usage import docker_stats
from gateway.docker_api.read_only import check_read_only


def samples(seconds: int, **used: int) -> UsageSamples:
    container = ContainerUsage(task_id="a", cpu_ns=seconds * 500_000_000, **used)
    node = {"cpus": 2, "memory_bytes": 1000, "node_cpu_ns": seconds * 2_000_000_000}
    return UsageSamples(at_ns=seconds * 1_000_000_000, containers=[container], **node)


def test_the_share_that_clients_compute() -> None:
    found = docker_stats("a", "/web", samples(1), samples(3, memory_bytes=300, memory_cache_bytes=50))
    now, before = found["cpu_stats"], found["precpu_stats"]
    assert isinstance(now, dict)
    assert isinstance(before, dict)
    used = now["cpu_usage"]["total_usage"] - before["cpu_usage"]["total_usage"]
    of_node = now["system_cpu_usage"] - before["system_cpu_usage"]
    assert used / of_node * now["online_cpus"] == 0.5
    memory = found["memory_stats"]
    assert isinstance(memory, dict)
    assert (memory["usage"] - memory["stats"]["inactive_file"], memory["limit"]) == (300, 1000)


def test_a_container_that_does_not_run() -> None:
    found = docker_stats("b", "/web", samples(1), samples(2))
    assert (found["read"], found["memory_stats"]) == ("0001-01-01T00:00:00Z", {})


def test_the_read_only_socket_gives_no_files_away() -> None:
    for path in ("/containers/a/archive", "/containers/a/export"):
        for method in ("GET", "HEAD"):
            with pytest.raises(PermissionDenied, match="does not expose containers' files"):
                check_read_only(method, path)
    check_read_only("GET", "/containers/a/stats")
