"""What a container uses, on hosts with cgroup v1 and v2."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from agent.metrics import host_usage
from agent.metrics.container_usage import UsageReader
from agent.runtime.oci.cgroups import CgroupHierarchy

ID = "4m7p0c1x"
V1 = {
    "cpuacct": {
        "cpuacct.usage": "2500000000\n",
        "cpuacct.usage_user": "2000000000\n",
        "cpuacct.usage_sys": "500000000\n",
    },
    "cpu": {"cpu.stat": "nr_periods 9\nnr_throttled 1\nthrottled_time 500000000\n"},
    "memory": {"memory.usage_in_bytes": "3000\n", "memory.stat": "cache 9\ntotal_inactive_file 1000\n"},
    "pids": {"pids.current": "7\n"},
    "blkio": {
        "blkio.throttle.io_service_bytes": "8:0 Read 10\n8:0 Write 20\n8:16 Read 1\n253:0 Write 20\nTotal 51\n"
    },
}
V2 = {
    "cpu.stat": "usage_usec 2500000\nuser_usec 2000000\nsystem_usec 500000\nnr_throttled 1\nthrottled_usec 500000\n",
    "memory.current": "3000\n",
    "pids.current": "7\n",
    "memory.stat": "anon 9\ninactive_file 1000\n",
    "io.stat": "8:0 rbytes=10 wbytes=20 rios=1 wios=1 dbytes=0 dios=0\n8:16 rbytes=1 wbytes=0\n7:0 rbytes=9 wbytes=20\n",
}
USED = {
    "cpu_s": 2.5,
    "throttled_s": 0.5,
    "memory_bytes": 2000,
    "read_bytes": 11,
    "written_bytes": 20,
}
DETAILS = {"cpu_user_s": 2.0, "cpu_system_s": 0.5, "cache_bytes": 1000}
DEV = """Inter-|   Receive                                                |  Transmit
 face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop fifo colls carrier compressed
    lo:     500       5    0    0    0     0          0         0      500       5    0    0    0     0       0          0
  eth0:    1000       5    0    0    0     0          0         0      200       5    0    0    0     0       0          0
  eth1:      10       5    0    0    0     0          0         0        2       5    0    0    0     0       0          0
"""


def write(folder: Path, files: dict[str, str]) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    for name, text in files.items():
        (folder / name).write_text(text)


@pytest.fixture(autouse=True)
def disks(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Two disks. The other devices lie on them."""
    for number in ("8:0", "8:16"):
        write(tmp_path / "block" / number, {"device": ""})
    monkeypatch.setattr(host_usage, "_BLOCK_DEVICES", tmp_path / "block")
    host_usage.is_disk.cache_clear()
    yield
    host_usage.is_disk.cache_clear()


def test_bytes_on_partitions_volumes_and_loop_files_count_once_for_the_host() -> None:
    devices = ("8 0 sda", "8 1 sda1", "253 0 dm-0", "7 0 loop0")
    diskstats = "".join(f"  {each} 1 0 2 0 1 0 8 0 0 0 0\n" for each in devices)
    assert host_usage.disk_bytes(diskstats) == (1_024, 4_096)


@pytest.mark.parametrize(
    ("member", "sectors", "counted"),
    [("1", 990, ["9:0"]), ("", 1_000, ["9:0"]), ("1", 10, ["8:32", "8:48"])],
    ids=["on partitions", "on whole disks", "only for /boot"],
)
def test_a_mirror_counts_in_place_of_the_disks_that_it_fills(
    tmp_path: Path, member: str, sectors: int, counted: list[str]
) -> None:
    array, numbers = tmp_path / "block" / "9:0", ("8:32", "8:48", "9:0")
    write(array / "md", {})
    write(array / "slaves", {})
    for number in numbers[:2]:
        write(disk := tmp_path / "block" / number, {"device": "", "size": "1000\n"})
        write(disk / member, {"size": f"{sectors}\n", **({"partition": "1\n"} if member else {})})
        write(disk / member / "holders", {})
        (disk / member / "holders" / "md0").symlink_to(array)
        (array / "slaves" / number).symlink_to(disk / member)
    assert list(filter(host_usage.is_disk, numbers)) == counted


def test_stolen_time_is_not_the_use_of_the_host() -> None:
    assert host_usage.busy_cpu_ns([1, 1, 1, 500, 50, 1, 1, 70]) == 5 * host_usage.TICK_NS


def test_a_container_is_found_after_a_reading_has_failed(tmp_path: Path) -> None:
    write(tmp_path / "v2" / "covey" / ID, V2)
    reader = UsageReader([CgroupHierarchy(f"{tmp_path}/v2", True)], tmp_path)
    assert reader.read(7, ID, False) == {}
    write(tmp_path / "7", {"cgroup": f"0::/covey/{ID}\n"})
    assert reader.read(7, ID, False) == USED


def test_both_versions_say_the_same(tmp_path: Path) -> None:
    trees = []
    for controller, files in V1.items():
        write(tmp_path / controller / "covey" / ID, files)
        trees.append(CgroupHierarchy(f"{tmp_path}/{controller}", False, (controller,)))
    write(tmp_path / "7", {"cgroup": f"3:cpu:/covey/{ID}\n1:name=systemd:/covey/{ID}\n"})
    assert UsageReader(trees, tmp_path).read(7, ID, False) == USED
    assert UsageReader(trees, tmp_path).read_details(7, ID) == DETAILS
    assert UsageReader(trees, tmp_path).read_pids(7, ID) == 7

    write(tmp_path / "v2" / "covey.slice" / f"covey-{ID}.scope", V2)
    write(tmp_path / "8", {"cgroup": f"0::/covey.slice/covey-{ID}.scope/container\n"})
    unified = [CgroupHierarchy(f"{tmp_path}/v2", True)]
    assert UsageReader(unified, tmp_path).read(8, ID, False) == USED
    assert UsageReader(unified, tmp_path).read_details(8, ID) == DETAILS
    assert UsageReader(unified, tmp_path).read_pids(8, ID) == 7


def test_the_network_of_a_container(tmp_path: Path) -> None:
    trees = [CgroupHierarchy(f"{tmp_path}/v2", True)]
    write(tmp_path / "v2" / "covey" / ID, V2)
    write(tmp_path / "7", {"cgroup": f"0::/covey/{ID}\n"})
    write(tmp_path / "7" / "net", {"dev": DEV})
    write(tmp_path / "7" / "net" / "stat", {"nf_conntrack": "entries  clashres\n0000001f 00000000\n"})
    network = {"received_bytes": 1010, "sent_bytes": 202, "connections": 31}
    assert UsageReader(trees, tmp_path).read(7, ID, True) == USED | network
    assert UsageReader(trees, tmp_path).read(7, ID, False) == USED


def test_a_pid_that_belongs_to_another_program_now(tmp_path: Path) -> None:
    write(tmp_path / "7", {"cgroup": "0::/covey/other\n"})
    write(tmp_path / "7" / "net", {"dev": DEV})
    reader = UsageReader([CgroupHierarchy(f"{tmp_path}/v2", True)], tmp_path)
    assert reader.read(7, ID, True) == {}
    assert reader.read(8, ID, True) == {}
