"""A service's settings take effect in its containers. The runtime's tests check the details."""

from collections.abc import Iterator
from pathlib import Path
from resource import getpagesize

import pytest

from devcluster.nodes import kill_process
from tests.support.clusters import traces
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.traces import Process
from tests.support.faults.prober import inside

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]

SCRIPT = "trap 'echo told to end; sleep 1; echo ending; exit 0' USR1; echo up; while :; do sleep 0.1; done"
OPTIONS = (
    "--user", "1000:1001", "--group", "44", "--env", "A=1", "--env", "B=x=y", "--workdir", "/tmp",
    "--hostname", "chosen", "--read-only", "--limit-memory", "32m", "--limit-cpu", "0.5", "--limit-pids", "20",
    "--cap-drop", "ALL", "--cap-add", "NET_BIND_SERVICE", "--no-new-privileges", "--ulimit", "nofile=100:200",
    "--sysctl", "net.ipv4.ip_local_port_range=2000 3000", "--host", "other:192.0.2.9",
    "--dns-search", "example.org", "--stop-signal", "SIGUSR1", "--stop-grace-period", "5s",
    "--mount", "type=tmpfs,target=/tmp,tmpfs-size=4m,tmpfs-mode=1777",
    "--mount", "type=volume,source=kept,target=/kept",
)  # fmt: skip


@pytest.fixture
def bound(tmp_path: Path) -> Iterator[Path]:
    folder = tmp_path / "bound"
    folder.mkdir()
    (folder / "file").write_text("of the host\n")
    yield folder
    assert (folder / "file").read_text() == "of the host\n"


def container(dev: DevCluster) -> Process:
    (task,) = dev.running("web")
    return traces.containers(dev.paths, task.node)[task.id]


def environment(process: Process) -> dict[str, str]:
    pairs = Path(f"/proc/{process.pid}/environ").read_text().rstrip("\0").split("\0")
    return dict(pair.split("=", 1) for pair in pairs)


def status(process: Process) -> dict[str, str]:
    lines = Path(f"/proc/{process.pid}/status").read_text().splitlines()
    return {name: value.strip() for name, _, value in (line.partition(":") for line in lines)}


def limits(process: Process) -> list[str]:
    return Path(f"/proc/{process.pid}/limits").read_text().splitlines()


def group_value(process: Process, first: str, second: str) -> str:
    """A setting of the container's cgroup: `first` on version 1, `second` on version 2."""
    controller = first.partition(".")[0]
    for line in Path(f"/proc/{process.pid}/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        if controller in controllers.split(","):
            return Path(f"/sys/fs/cgroup/{controller}{path}/{first}").read_text().strip()
        if not controllers and Path(f"/sys/fs/cgroup{path}/{second}").exists():
            return Path(f"/sys/fs/cgroup{path}/{second}").read_text().strip()
    raise AssertionError(f"{first} is in no hierarchy")


def test_settings_take_effect_in_the_container(dev: DevCluster, bound: Path) -> None:
    dev.create(
        "web", "--constraint", "node.hostname==w1", *OPTIONS,
        "--mount", f"type=bind,source={bound},target=/bound,readonly", dev.tools, "sh", "-c", SCRIPT,
    )  # fmt: skip
    dev.until("its first line", lambda: "up" in dev.covey("service", "logs", "--raw", "web"))
    process = container(dev)
    (task,) = dev.running("web")

    variables = environment(process)
    assert (variables["A"], variables["B"]) == ("1", "x=y")
    assert variables["COVEY_SERVICE_NAME"] == "web"
    assert variables["COVEY_TASK_NAME"] == f"web.1.{task.id}"
    assert variables["COVEY_NODE_NAME"] == "w1"

    facts = status(process)
    assert set(facts["Uid"].split()) == {"1000"}
    assert set(facts["Gid"].split()) == {"1001"}
    assert set(facts["Groups"].split()) == {"44", "1001"}
    assert (facts["CapBnd"], facts["CapEff"]) == ("0000000000000400", "0000000000000000")
    assert (facts["NoNewPrivs"], facts["Seccomp"]) == ("1", "2")
    assert dev.covey("exec", "web", "sh", "-c", "unshare -U true 2>&1; true").endswith("not permitted\n")
    (files,) = [line for line in limits(process) if line.startswith("Max open files")]
    assert files.split()[3:5] == ["100", "200"]
    assert Path(f"/proc/{process.pid}/cwd").readlink() == Path("/tmp")
    assert group_value(process, "memory.limit_in_bytes", "memory.max") == str(32 << 20)
    assert group_value(process, "pids.max", "pids.max") == "20"
    assert group_value(process, "cpu.cfs_quota_us", "cpu.max").split()[0] == "50000"

    assert inside(process, "hostname") == "chosen"
    assert inside(process, "cat", "/proc/sys/net/ipv4/ip_local_port_range").split() == ["2000", "3000"]
    assert "192.0.2.9\tother" in inside(process, "cat", "/etc/hosts")
    resolver = inside(process, "cat", "/etc/resolv.conf")
    assert "nameserver 127.0.0.11" in resolver
    assert "search example.org" in resolver
    assert inside(process, "cat", "/bound/file") == "of the host"
    for path in ("/bound/new", "/etc/new"):
        assert "Read-only file system" in inside(process, "touch", path)
    assert "No space left" in inside(process, "dd", "if=/dev/zero", "of=/tmp/much", "bs=1M", "count=8")
    assert inside(process, "touch", "/kept/file") == ""

    # A new container on the same node finds the volume as it was left; the old one gets its stop signal.
    dev.covey("service", "update", "--env-add", "A=2", "web")
    assert inside(container(dev), "ls", "/kept") == "file"
    assert environment(container(dev))["A"] == "2"
    assert not process.lives

    def said() -> list[str]:
        return [line.split("|", 1)[1].strip() for line in dev.covey("service", "logs", "web").splitlines()]

    dev.until("both to say that they are up", lambda: said().count("up") == 2)
    dev.until("the first one's last line", lambda: "ending" in said())
    assert said().index("told to end") < said().index("ending")


@pytest.mark.usefixtures("quick_commands")
def test_tty_shm_logs_and_seccomp_take_effect_in_the_container(dev: DevCluster, tmp_path: Path) -> None:
    """And an update removes them again."""
    profile = tmp_path / "seccomp.json"
    rules = '[{"names": ["mkdir", "mkdirat"], "action": "SCMP_ACT_ERRNO", "errnoRet": 28}]'
    profile.write_text(f'{{"defaultAction": "SCMP_ACT_ALLOW", "syscalls": {rules}}}')
    script = "trap exit TERM; mkdir /new 2>&1; tty; while :; do sleep 0.1; done"
    dev.create(
        "web", "-t", "--constraint", "node.hostname==w1", "--shm-size", "3m",
        "--log-driver", "local", "--log-opt", "max-size=1m", "--log-opt", "max-file=2",
        "--security-opt", f"seccomp={profile}", "--security-opt", "no-new-privileges",
        "--mount", "type=volume,source=c,target=/c,volume-opt=type=tmpfs,volume-opt=device=tmpfs,volume-opt=o=size=2m",
        dev.tools, "sh", "-c", script,
    )  # fmt: skip
    process = container(dev)
    blocks = [int(inside(process, "stat", "-f", "-c", "%b", path)) for path in ("/dev/shm", "/c")]
    assert [each * getpagesize() >> 20 for each in blocks] == [3, 2]
    assert status(process)["NoNewPrivs"] == "1"
    dev.until(
        "the name of its terminal", lambda: "/dev/pts/0" in dev.covey("service", "logs", "--raw", "web")
    )
    assert "No space left on device" in dev.covey("service", "logs", "--raw", "web")

    dev.covey(
        "service", "update", "--no-tty", "--log-driver", "none", "--shm-size", "0", "--mount-rm", "/c",
        "--security-opt", "seccomp=default", "web",
    )  # fmt: skip
    assert "No such file" in inside(container(dev), "ls", "/c")
    assert "log-driver" in dev.covey("service", "history", "web")
    assert dev.covey("service", "logs", dev.running("web")[0].id) == ""


def test_a_server_that_binds_to_its_own_name_is_reached(dev: DevCluster) -> None:
    serving = 'mkdir /www; echo I am here > /www/index.html; httpd -f -h /www -p "$(hostname -i):8000"'
    bound = {
        8094: ("mesh", "published=8094,target=8000"),
        8095: ("host-port", "mode=host,published=8095,target=8000"),
        8000: ("host-network", ""),
    }
    for name, published in bound.values():
        where = ("--publish", published) if published else ("--network", "host")
        dev.create(
            name, "--constraint", "node.hostname==w1", *where,
            "--stop-signal", "SIGKILL", dev.tools, "sh", "-c", serving,
        )  # fmt: skip
    for port, (name, _) in bound.items():
        dev.until(f"{name} to answer", lambda port=port: dev.curl("w1", port) == "I am here")
    assert dev.curl("w2", 8094) == "I am here"


@pytest.mark.campaign
def test_a_restarted_agent_kills_a_container_after_its_grace_period(dev: DevCluster) -> None:
    stubborn = ("sh", "-c", "trap '' TERM; while :; do sleep 0.1; done")
    options = ("--stop-grace-period", "3s", "--constraint", "node.hostname==w1")
    dev.create("web", *options, dev.tools, *stubborn)
    process = container(dev)
    dev.covey("service", "rm", "web")
    kill_process(dev.paths, "w1", "agent")
    dev.until("the container's end", lambda: not process.lives)
