"""Options of Docker's commands take effect, or the client is told that they do not."""

import time
from pathlib import Path

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.docker_api.docker_command import docker, shown

pytestmark = [pytest.mark.root, pytest.mark.timeout(400)]

IS_V2 = Path("/sys/fs/cgroup/cgroup.controllers").exists()
LIMITS = (
    ("cpuset.cpus", "memory.swap.max", "cpu.weight")
    if IS_V2
    else ("cpuset/cpuset.cpus", "memory/memory.memsw.limit_in_bytes", "cpu/cpu.shares")
)


@pytest.fixture
def api(dev: DevCluster) -> Path:
    return dev.paths.docker_socket("m1")


def test_cpu_shares_cpu_sets_and_swap(dev: DevCluster, api: Path) -> None:
    def in_force() -> tuple[int, int, int]:
        cpu, swap, weight = map(int, shown(api, "exec", "-w", "/sys/fs/cgroup", "a", "cat", *LIMITS))
        return cpu, (swap >> 20) - (0 if IS_V2 else 64), weight

    limits = ("-m", "64m", "--memory-swap=96m", "--cpu-shares=2", "--cpuset-cpus=0")
    dev.covey("run", "-d", "--name=a", "--constraint=node.hostname==m1", *limits, dev.tools, "idle")
    assert in_force() == (0, 32, 1 if IS_V2 else 2)
    dev.covey("update", "--memory-swap=128m", "--cpu-shares=262144", "a")
    assert "CPUs are not available" in docker(api, "update", "--cpuset-cpus=9999", "a").stderr
    assert in_force() == (0, 64, 10_000 if IS_V2 else 262_144)
    assert shown(api, "inspect", "-f", "{{.HostConfig.CpusetCpus}}", "a") == ["0"]


def test_options_of_run_and_their_events(dev: DevCluster, api: Path) -> None:
    options = (
        "--name=Box",
        "--network=host",
        "--log-opt=tag={{.Name}}",
        "--memory-swappiness=0",
        "-v",
        "told:/v",
    )
    check = ("--health-cmd=echo slow; sleep 600", "--health-timeout=1s", "--health-interval=1s")
    made = docker(api, "run", "-d", *options, *check, dev.tools, "sh", "-c", "echo hello; exec idle")
    assert "no effect: MemorySwappiness or --memory-swappiness" in made.stderr
    assert docker(api, "exec", "Box", "cat", "/etc/hosts").stdout.startswith(Path("/etc/hosts").read_text())
    dev.until("the timeout", lambda: "exceeded timeout (1s): slow" in docker(api, "inspect", "Box").stdout)
    assert shown(api, "logs", "--details", "Box")[0] == "tag=Box hello"
    assert "Box already exists" in docker(api, "create", "--name=Box", dev.tools).stderr
    (root,) = shown(api, "info", "-f", "{{.DockerRootDir}}")
    assert Path(root, "volumes/told").is_dir()
    for command in ("restart Box", "rm -f Box", "volume rm told", "network create Front"):
        shown(api, *command.split())
    assert "network with name Front already exists" in docker(api, "network", "create", "Front").stderr
    past = ("events", f"--until={time.time():.9f}", "--format={{.Action}} {{.Actor.ID}}")
    assert {"create told", "destroy told", f"restart {made.stdout.strip()}"} < set(
        shown(api, *past, "--since=0")
    )
    assert "connect host" in shown(api, *past, "--filter=type=network")


def test_cp_sets_the_owner_and_misses_no_volume(dev: DevCluster, api: Path, tmp_path: Path) -> None:
    (file := tmp_path / "key").write_text("key")
    shown(api, "volume", "create", "-o", "type=none", "-o", "o=bind", "-o", f"device={tmp_path}", "bound")
    shown(api, "run", "-d", "--name=a", "-u", "7:8", "-v", "bound:/srv/data", dev.tools, "idle")
    shown(api, "cp", "-a", str(file), "a:/key")
    assert shown(api, "exec", "-u0", "a", "sh", "-c", "ln -s srv/data /link; stat -c %u:%g /key") == ["7:8"]
    shown(api, "cp", "a:/srv/data/key", str(tmp_path / "while running"))
    assert "Could not find the file /nope in container a\n" in docker(api, "cp", "a:/nope", "-").stderr
    shown(api, "stop", "a")
    dev.until("the volume's release", lambda: docker(api, "cp", "a:/srv/data/key", "-").returncode)
    reads = ((f"a:{path}", "-") for path in ("/srv", "/srv/data/.", "/link/key"))
    for paths in (*reads, (str(file), "a:/srv/data")):
        assert "volume at /srv/data is not mounted" in docker(api, "cp", *paths).stderr, paths
    shown(api, "cp", str(file), "a:/srv")
    shown(api, "cp", "a:/srv/key", str(tmp_path / "beside the volume"))
