"""Small parts of the OCI runtime: cgroup paths, users, error messages, paths inside a container."""

import os
from contextlib import closing
from pathlib import Path

import pytest

from agent.logs.log_files import LogFiles
from agent.open_in_root import directory_in_root, read_in_root
from agent.runtime.oci import cgroups
from agent.runtime.oci.bundle import Bundle, ContainerRecord, RecordedPhase
from agent.runtime.oci.cgroups import CgroupHierarchy, CgroupLayout
from agent.runtime.oci.host_info import process_start
from agent.runtime.oci.io import log_rotation
from agent.runtime.oci.io.conmon import explain
from agent.runtime.oci.users import ContainerUser, resolve_user
from agent.runtime.runtime import CommandNotStarted
from agent.session.messages import LogSelection
from covey.errors import InvalidArgument, Unavailable

HYBRID = """\
30 24 0:26 / /sys/fs/cgroup rw shared:9 - tmpfs tmpfs rw,mode=755
31 30 0:27 / /sys/fs/cgroup/cpu\\040acct rw - cgroup cgroup rw,cpu,cpuacct
32 30 0:28 / /sys/fs/cgroup/memory rw shared:1 - cgroup cgroup rw,memory
33 30 0:29 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw
34 30 0:28 /docker/x /mnt/part rw - cgroup cgroup rw,memory
"""


def test_cgroup_mounts_are_read_from_mountinfo() -> None:
    trees = cgroups.hierarchies(HYBRID)
    assert trees == (
        CgroupHierarchy("/sys/fs/cgroup/cpu acct", v2=False, controllers=("cpu", "cpuacct")),
        CgroupHierarchy("/sys/fs/cgroup/memory", v2=False, controllers=("memory",)),
        CgroupHierarchy("/sys/fs/cgroup/unified", v2=True),
    )
    assert cgroups.layout(trees) is CgroupLayout.HYBRID
    assert cgroups.layout(trees[:2]) is CgroupLayout.V1
    assert cgroups.layout(trees[2:]) is CgroupLayout.V2


def test_which_limits_the_kernel_can_set(tmp_path: Path) -> None:
    """On cgroup v2 the controllers are listed, and cgroups below the root show whether the files are there."""
    tree = cgroups.CgroupHierarchy(str(tmp_path), v2=True)
    offered, slice = tmp_path / "cgroup.controllers", tmp_path / "system.slice"
    offered.write_text("cpuset cpu pids\n")
    assert cgroups.settable_limits((tree,)) == {"cpuset", "cpu", "pids"}
    offered.write_text("cpu memory pids\n")
    assert cgroups.settable_limits((tree,)) == {"cpu", "pids", "memory", "swap"}, "assumed: no cgroup tells"
    slice.mkdir()
    for file in ("memory.max", "cpu.weight"):
        (slice / file).touch()
    assert cgroups.settable_limits((tree,)) == {"pids", "memory"}
    for file in ("memory.swap.max", "cpu.max"):
        (slice / file).touch()
    assert cgroups.settable_limits((tree,)) == {"cpu", "pids", "memory", "swap"}
    offered.write_text("io\n")
    for file in ("io.stat", "io.max"):
        (slice / file).touch()
    assert cgroups.settable_limits((tree,)) == {"io"}
    (slice / "io.weight").touch()
    assert cgroups.settable_limits((tree,)) == {"io", "io weight"}
    v1 = cgroups.CgroupHierarchy(str(tmp_path / "v1"), v2=False, controllers=("memory",))
    (tmp_path / "v1").mkdir()
    assert cgroups.settable_limits((v1,)) == {"memory"}
    (tmp_path / "v1" / "memory.memsw.limit_in_bytes").touch()
    assert cgroups.settable_limits((v1,)) == {"memory", "swap"}


def test_cgroups_of_a_process() -> None:
    paths = cgroups.members("9:name=systemd:/\n4:memory:/covey/m1\n0::/covey/m1/agent:x\n")
    assert paths == {"/", "/covey/m1", "/covey/m1/agent:x"}
    assert cgroups.is_below("/covey/m1/agent", "/covey/m1")
    assert cgroups.is_below("/covey/m1", "/covey/m1/")
    assert not cgroups.is_below("/covey/m10", "/covey/m1")


def test_systemd_names_become_paths() -> None:
    assert cgroups.location("/covey/a") == "/covey/a"
    assert cgroups.location("covey.slice:covey:a1") == "/covey.slice/covey-a1.scope"
    assert cgroups.location("a-b.slice:covey:x") == "/a.slice/a-b.slice/covey-x.scope"


def test_oom_kills_in_both_layouts(tmp_path: Path) -> None:
    (tmp_path / "a").mkdir()
    assert cgroups.oom_kills([CgroupHierarchy(str(tmp_path), v2=True)], "/a") == 0
    (tmp_path / "a/memory.events").write_text("low 0\noom 1\noom_kill 2\n")
    assert cgroups.oom_kills([CgroupHierarchy(str(tmp_path), v2=True)], "/a") == 2
    (tmp_path / "a/memory.oom_control").write_text("oom_kill_disable 0\nunder_oom 0\noom_kill 3\n")
    assert cgroups.oom_kills([CgroupHierarchy(str(tmp_path), v2=False, controllers=("memory",))], "/a") == 3


PASSWD = "root:x:0:0:root:/root:/bin/sh\napp:x:1000:1001:The\fApp:/data:/bin/sh\n2000:x:5:5::/five:\nbroken\n"
GROUP = "root:x:0:\napp:x:1001:\nmore:x:2000:other,app\nnobody:x:9:\n"


@pytest.mark.parametrize(
    ("user", "groups", "expected"),
    [
        ("", (), ContainerUser(0, 0, (), "/root")),
        ("app", (), ContainerUser(1000, 1001, (2000,), "/data")),
        ("1000", (), ContainerUser(1000, 1001, (2000,), "/data")),
        ("2000", (), ContainerUser(5, 5, (), "/five")),
        ("77", (), ContainerUser(77, 0, (), "/")),
        (":9", (), ContainerUser(0, 9, (), "/root")),
        ("app:nobody", (), ContainerUser(1000, 9, (), "/data")),
        ("77:88", ("more", "3"), ContainerUser(77, 88, (3, 2000), "/")),
    ],
)
def test_users(user: str, groups: tuple[str, ...], expected: ContainerUser) -> None:
    assert resolve_user(user, groups, PASSWD, GROUP) == expected


@pytest.mark.parametrize(
    ("user", "named"), [("joe", "joe"), ("app:joe", "joe"), ("4294967296", "4294967296"), ("-1", "-1")]
)
def test_unknown_users_are_named(user: str, named: str) -> None:
    with pytest.raises(InvalidArgument, match=named):
        resolve_user(user, (), PASSWD, GROUP)


@pytest.mark.parametrize(
    ("said", "kind", "text"),
    [
        (
            'time="x" level=error msg="runc create failed: unable to start container process: exec: \\"no\\": '
            'executable file not found in $PATH"\n',
            CommandNotStarted,
            'container a cannot be created: exec: "no": executable file not found in $PATH',
        ),
        ("executable file `no` not found in $PATH: No such file or directory", CommandNotStarted, "`no`"),
        ('level=error msg="write x: no space left on device"', Unavailable, "no space left"),
        ('level=error msg="error during container init: disk quota exceeded"', Unavailable, "quota"),
        ("open executable: Operation not permitted", CommandNotStarted, "open executable"),
        ("the path `/bin` is not a regular file: Operation not permitted", CommandNotStarted, "`/bin`"),
        ("the path `/x` exists but it is not executable: Operation not permitted", CommandNotStarted, "`/x`"),
        ("setrlimit `RLIMIT_NOFILE`: Operation not permitted", Unavailable, "the node cannot"),
        ("error setting rlimit type 7: invalid argument", InvalidArgument, "rlimit"),
        (
            'time="x" level=fatal msg="nsexec-1[9510]: failed to setns into net namespace: Invalid argument"\n'
            'time="x" level=fatal msg="nsexec-0[9509]: failed to sync with stage-1: next state: Invalid argument"\n'
            'time="x" level=error msg="runc create failed: can\'t get final child\'s PID from pipe: EOF"\n',
            Unavailable,
            "from pipe: EOF (failed to setns into net namespace: Invalid argument)",
        ),
        ("", Unavailable, "no error message"),
    ],
)
def test_errors_of_the_runtime(said: str, kind: type, text: str) -> None:
    error = explain("a", said)
    assert type(error) is kind
    assert text in str(error)


def test_paths_inside_a_root_stay_there(tmp_path: Path) -> None:
    root = tmp_path / "root"
    (root / "etc").mkdir(parents=True)
    (tmp_path / "passwd").write_text("of the host")
    (root / "etc/passwd").symlink_to("../../../../passwd")
    assert read_in_root(root, "/etc/passwd", 100) == "", "there is no /passwd in the root"
    (root / "passwd").write_text("of the image")
    assert read_in_root(root, "/etc/passwd", 6) == "of the"
    os.mkfifo(root / "fifo")
    assert read_in_root(root, "fifo", 100) == "", "nobody is waited for"
    assert read_in_root(root, "etc", 100) == ""
    (root / "up").symlink_to("/..")
    with directory_in_root(root, "up") as found:
        assert found is not None
        assert {each.name for each in found.iterdir()} == {"etc", "passwd", "fifo", "up"}
    with directory_in_root(root, "nothing") as found:
        assert found is None


def test_a_pid_is_known_by_its_start() -> None:
    assert process_start(os.getpid()) > 0
    assert process_start(1 << 30) == 0


@pytest.mark.parametrize(
    ("files", "kept"),
    [
        (3, {"log": "4..", "log.1": "4..", "log.2": "3..", "log.3": "2.."}),
        (1, {"log": "4..", "log.1": "4.."}),
    ],
)
def test_replaced_logs_live_on_within_their_bound(tmp_path: Path, files: int, kept: dict[str, str]) -> None:
    bundle = Bundle(tmp_path)
    record = ContainerRecord("a", RecordedPhase.RUNNING, "", "", log_bytes_max=3, log_files=files)
    assert not log_rotation.keep_current(bundle, record)
    for number in range(5):
        bundle.next_log.write_text("")  # conmon writes this file and renames it over the old one
        bundle.next_log.rename(bundle.log)
        assert log_rotation.is_replaced(bundle)
        assert not log_rotation.keep_current(bundle, record)
        assert not log_rotation.is_replaced(bundle)
        bundle.log.write_text(f"{number}..")
        assert log_rotation.keep_current(bundle, record)
    assert bundle.next_log.read_text() == "", "ready for conmon"
    bundle.next_log.unlink()
    assert {path.name: path.read_text() for path in tmp_path.iterdir()} == kept


@pytest.mark.parametrize("agent_looks_between", [False, True])
@pytest.mark.parametrize("reader_is_first", [False, True])
def test_no_line_is_lost_if_conmons_own_limit_meets_a_rotation(
    tmp_path: Path, agent_looks_between: bool, reader_is_first: bool
) -> None:
    bundle = Bundle(tmp_path)
    record = ContainerRecord("a", RecordedPhase.RUNNING, "", "", log_bytes_max=3, log_files=5)

    def begin(text: str) -> None:
        bundle.next_log.write_text(f"2026-01-01T00:00:00.000000000+00:00 stdout F {text}\n")
        bundle.next_log.rename(bundle.log)

    begin("1")
    assert log_rotation.keep_current(bundle, record)
    assert log_rotation.keep_next(bundle)
    with closing(LogFiles(bundle.log, LogSelection())) as follower:
        followed = list(follower.history())
        begin("2")
        if agent_looks_between:
            log_rotation.keep_current(bundle, record)
        begin("3")
        if not reader_is_first:
            log_rotation.keep_current(bundle, record)
        followed += [each for _ in range(3) for each in follower.appended(flush=False)]
    with closing(LogFiles(bundle.log, LogSelection())) as reader:
        assert list(reader.history()) == followed
    assert [each.data.strip() for each in followed] == [b"1", b"2", b"3"]


def test_an_unreadable_record_counts_as_none(tmp_path: Path) -> None:
    bundle = Bundle(tmp_path)
    assert bundle.read_record() is None
    for volumes in (("data",), ("longer" * 1000,), ()):  # over a shorter, and over a longer one
        record = ContainerRecord("a", RecordedPhase.CREATED, "boot", "/c/a", pid=5, volumes=volumes)
        bundle.write_record(record)
        assert bundle.read_record() == record
    bundle.record.write_bytes(b"{")
    assert bundle.read_record() is None
