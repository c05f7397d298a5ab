"""What a container has: its user, limits, files and mounts, and nothing of the host."""

import asyncio
import json
import os
import stat
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from agent.mounts import LAYERS_MAX
from agent.open_in_root import read_in_root
from agent.runtime.runtime import Exit
from covey.errors import InvalidArgument, Unavailable
from covey.model.logs.log_limits import LogLimits
from covey.model.specs import Mount, Resources, TmpfsOptions, Ulimit
from covey.model.states import MountKind
from devcluster.images.oci_layout import directory, symlink, text
from tests.support.agents.container_bed import ContainerBed
from tests.support.agents.container_scripts import refused, said
from tests.support.waiting import wait_until_async

pytestmark = pytest.mark.root


def test_environment_hostname_and_directory(bed: ContainerBed) -> None:
    settings = {"env": ("A=1", "B=x=y", "A=2"), "hostname": "web1", "cwd": "/made/for/it"}
    assert said(bed, "echo $A $B $HOME; hostname; pwd; cat /etc/hostname", **settings) == [
        "2 x=y /root",
        "web1",
        "/made/for/it",
        "web1",
    ]


def test_users_and_groups_of_the_image(bed: ContainerBed) -> None:
    bed.add_layer(
        directory("etc"),
        text("etc/passwd", "root:x:0:0::/root:/bin/sh\napp:x:1000:1001::/data:/bin/sh\n"),
        text("etc/group", "root:x:0:\napp:x:1001:\nmore:x:2000:app\nthird:x:3000:\n"),
    )
    assert said(bed, "id -u; id -g; id -G; echo $HOME", user="app") == ["1000", "1001", "1001 2000", "/data"]
    assert said(bed, "id -u; id -g; id -G", user="app:third", groups=("more", "7")) == [
        "1000",
        "3000",
        "3000 7 2000",
    ]
    assert said(bed, "id -u; id -g", user="4242") == ["4242", "0"]
    assert "'joe'" in refused(bed, user="joe")
    assert "'nope'" in refused(bed, user="app:nope")


def test_a_link_in_the_image_leads_to_the_image_and_not_to_the_host(bed: ContainerBed) -> None:
    bed.add_layer(directory("etc"), symlink("etc/passwd", "/../../../../../../etc/passwd"))
    assert "'root2'" in refused(bed, user="root2")
    bed.add_layer(symlink("out", str(bed.directory)), directory("tmp"))
    assert "/out" in refused(bed, cwd="/out/inside"), "there is no such directory in the image"
    volume = Mount(MountKind.VOLUME, "stolen", "/out")
    (bed.directory / "secret").write_text("of the host")
    with suppress(InvalidArgument, AssertionError):
        said(bed, "cat /out/secret", mounts=(volume,))
    assert list((bed.directory / "state/volumes/stolen/data").iterdir()) == []


@pytest.mark.parametrize("kind", [stat.S_IFIFO, stat.S_IFSOCK, stat.S_IFCHR])
def test_only_a_regular_file_of_an_image_is_opened(tmp_path: Path, kind: int) -> None:
    os.mknod(tmp_path / "passwd", kind | 0o666, os.makedev(10, 255))  # no driver: to open it is an error
    assert read_in_root(tmp_path, "/passwd", 100) == ""


def test_limits_are_set_and_hold(bed: ContainerBed) -> None:
    script = """
        m=/sys/fs/cgroup/memory/memory.limit_in_bytes; [ -e $m ] || m=/sys/fs/cgroup/memory.max; cat $m
        p=/sys/fs/cgroup/pids/pids.max; [ -e $p ] || p=/sys/fs/cgroup/pids.max; cat $p
        ulimit -n; ulimit -c
    """
    most = Resources(nano_cpus=500_000_000, memory_bytes=33_554_432, pids=20)
    ulimits = (Ulimit("nofile", 512, 1024), Ulimit("core", 0, 0))
    assert said(bed, script, resources=most, ulimits=ulimits) == ["33554432", "20", "512", "0"]


def test_an_oom_kill_is_reported_as_such(bed: ContainerBed) -> None:
    async def main() -> Exit:
        await bed.runtime.open()
        eats = bed.container(
            "a", "sh", "-c", "head -c 300000000 /dev/zero | tail", resources=Resources(memory_bytes=32 << 20)
        )
        await bed.runtime.create(eats)
        await bed.runtime.start("a")
        async with asyncio.timeout(30):
            end = await bed.runtime.wait("a")
        await bed.restart()
        assert (await bed.runtime.list())[0].exit == end
        await bed.runtime.remove("a")
        await bed.runtime.close()
        return end

    end = asyncio.run(main())
    assert (end.code, end.oom_killed) == (137, True)
    assert end.reason == "killed by the kernel: the container reached its memory limit"


def test_a_kill_is_not_blamed_on_a_limit_that_the_container_lacks(bed: ContainerBed) -> None:
    """A limit on the parent of all containers stands for the node's memory."""

    def limit_the_parent() -> None:
        tree = next(
            each for each in bed.host.trees if "memory" in each.controllers or bed.host.layout == "v2"
        )
        limits = ("max", "swap.max") if tree.v2 else ("limit_in_bytes", "swappiness")
        for name, value in zip(limits, (64 << 20, 0), strict=True):
            Path(f"{tree.mount}{bed.cgroup}/memory.{name}").write_text(str(value))

    async def main() -> tuple[str, str]:
        await bed.runtime.open()
        await bed.runtime.create(
            bed.container("a", "sh", "-c", f"until [ -e /go ]; do sleep 0.1; done; {eat}")
        )
        await bed.runtime.start("a")
        limit_the_parent()
        command = await bed.runtime.exec("a", ("sh", "-c", eat), 60)
        bed.file("a", "rootfs/go").touch()
        async with asyncio.timeout(60):
            end = await bed.runtime.wait("a")
        await bed.runtime.remove("a")
        await bed.runtime.close()
        return command.reason, end.reason

    eat = "head -c 300000000 /dev/zero | tail"
    assert [each.rpartition(": ")[2] for each in asyncio.run(main())] == ["the node ran out of memory"] * 2


def test_capabilities_seccomp_and_new_privileges(bed: ContainerBed) -> None:
    status = "grep -E '^(CapEff|CapBnd|Seccomp|NoNewPrivs):' /proc/self/status | tr -d '\\t'"
    assert said(bed, status) == [
        "CapEff:00000000a80425fb",
        "CapBnd:00000000a80425fb",
        "NoNewPrivs:0",
        "Seccomp:2",
    ]
    bare = {"capabilities": (), "seccomp_unconfined": True, "no_new_privileges": True}
    assert said(bed, status, **bare) == [
        "CapEff:0000000000000000",
        "CapBnd:0000000000000000",
        "NoNewPrivs:1",
        "Seccomp:0",
    ]
    assert said(bed, status, user="1000")[0] == "CapEff:0000000000000000"
    assert said(bed, "unshare -m true 2>/dev/null || echo denied") == ["denied"]


def test_profiles_of_a_service(bed: ContainerBed) -> None:
    rules = [{"names": ["mkdir", "mkdirat"], "action": "SCMP_ACT_ERRNO", "errnoRet": 28}]
    profile = json.dumps({"defaultAction": "SCMP_ACT_ALLOW", "syscalls": rules})
    script = "grep -c 'Seccomp:.2' /proc/self/status; mkdir /new 2>&1"
    assert said(bed, script, code=1, seccomp_profile=profile) == [
        "1",
        "mkdir: can't create directory '/new': No space left on device",
    ]
    assert said(bed, "mkdir /new", apparmor_profile="unconfined") == []
    assert "the AppArmor profile web-1 is not loaded" in refused(bed, apparmor_profile="web-1")


def test_a_read_only_root_with_room_to_write(bed: ContainerBed) -> None:
    room = Mount(MountKind.TMPFS, "", "/room", tmpfs=TmpfsOptions(size_bytes=1 << 20, mode=0o700))
    script = "touch /x 2>/dev/null || echo closed; touch /room/x && stat -c %a /room; df -k /room | tail -1"
    closed, mode, size = said(bed, script, read_only=True, mounts=(room,))
    assert (closed, mode, size.split()[1]) == ("closed", "700", "1024")


def test_programs_run_only_in_a_tmpfs_that_is_executable(bed: ContainerBed) -> None:
    mounts = (
        Mount(MountKind.TMPFS, "", "/yes", tmpfs=TmpfsOptions(executable=True)),
        Mount(MountKind.TMPFS, "", "/no"),
    )
    script = (
        "for p in /yes/p /no/p; do echo 'echo ran' > $p; chmod +x $p; $p 2>/dev/null || echo refused; done"
    )
    assert said(bed, script, mounts=mounts) == ["ran", "refused"]


def test_binds(bed: ContainerBed) -> None:
    source = bed.directory / "source"
    source.mkdir()
    (source / "file").write_text("from the host\n")
    mounts = (
        Mount(MountKind.BIND, str(source), "/rw"),
        Mount(MountKind.BIND, str(source), "/ro/deep", read_only=True),
        Mount(MountKind.BIND, str(source / "file"), "/etc/single"),
    )
    script = "cat /ro/deep/file /etc/single; echo new > /rw/new; touch /ro/deep/x 2>/dev/null || echo closed"
    assert said(bed, script, mounts=mounts) == ["from the host", "from the host", "closed"]
    assert (source / "new").read_text() == "new\n"


def test_a_script_whose_interpreter_is_not_there_is_refused(bed: ContainerBed, tmp_path: Path) -> None:
    script = tmp_path / "run.sh"
    script.write_bytes(b"#!/bin/sh\r\necho hi\r\n")
    script.chmod(0o755)
    mounted = (Mount(source=str(tmp_path), target="/own"),)
    assert r"needs the interpreter '/bin/sh\r', which is not there" in refused(
        bed, "/own/run.sh", mounts=mounted
    )


@pytest.mark.parametrize(
    ("mount", "word"),
    [
        (Mount(MountKind.BIND, "relative", "/x"), "relative"),
        (Mount(MountKind.BIND, "/etc", "x"), "'x'"),
        (Mount(MountKind.BIND, "/etc", "/"), "'/'"),
        (Mount(MountKind.BIND, "/etc", "/a/../b"), "/a/../b"),
        (Mount(MountKind.BIND, "/etc", "/x", propagation="odd"), "odd"),
        (Mount(MountKind.VOLUME, "../../etc", "/x"), "../../etc"),
    ],
)
def test_wrong_mounts_are_refused(bed: ContainerBed, mount: Mount, word: str) -> None:
    assert word in refused(bed, mounts=(mount,))


def test_a_named_volume_gets_the_images_content_once(bed: ContainerBed) -> None:
    bed.add_layer(
        directory("data", 0o750, 1000, 1000), text("data/seed", "1\n"), symlink("data/link", "/etc")
    )
    volume = (Mount(MountKind.VOLUME, "shared", "/data"),)
    assert said(
        bed, "cat /data/seed; readlink /data/link; stat -c %a:%u /data; echo 2 > /data/seed", mounts=volume
    ) == [
        "1",
        "/etc",
        "750:1000",
    ]
    assert said(bed, "cat /data/seed", mounts=volume) == ["2"]
    assert (bed.directory / "state/volumes/shared/data/seed").read_text() == "2\n"
    bare = (Mount(MountKind.VOLUME, "bare", "/data", no_copy=True),)
    assert said(bed, "ls /data", mounts=bare) == []


def test_an_empty_volume_keeps_its_owner_unless_the_image_has_its_path(bed: ContainerBed) -> None:
    bed.add_layer(directory("data", 0o750, 1000, 1000))
    elsewhere, at_data = ((Mount(MountKind.VOLUME, "empty", target),) for target in ("/new", "/data"))
    said(bed, "chown 1234:1234 /new; chmod 700 /new", mounts=elsewhere)
    assert said(bed, "stat -c %a:%u:%g /new", mounts=elsewhere) == ["700:1234:1234"]
    assert said(bed, "stat -c %a:%u:%g /data", mounts=at_data) == ["750:1000:1000"]


def test_an_anonymous_volume_goes_with_its_container(bed: ContainerBed) -> None:
    bed.add_layer(directory("data"), text("data/seed", "1\n"))
    script = "cat /data/seed; grep -c ' /data ' /proc/self/mountinfo"
    assert said(bed, script, mounts=(Mount(MountKind.VOLUME, "", "/data"),)) == ["1", "1"]
    assert list((bed.directory / "state/volumes").iterdir()) == []


def test_shared_memory(bed: ContainerBed) -> None:
    look = "df -m /dev/shm | tail -1 | tr -s ' ' | cut -d ' ' -f 2; stat -c %a /dev/shm; echo x > /dev/shm/x"
    assert said(bed, look) == ["64", "1777"]
    assert said(bed, look, shm_bytes=3 << 20) == ["3", "1777"]
    own = Mount(MountKind.TMPFS, "", "/dev/shm", tmpfs=TmpfsOptions(5 << 20))
    assert said(bed, look, mounts=(own,), shm_bytes=3 << 20) == ["5", "1777"]


def test_a_terminal(bed: ContainerBed) -> None:
    async def main() -> None:
        await bed.runtime.open()
        script = "tty; echo $TERM; echo to stderr >&2; printf 'ready> '; sleep 3600"
        await bed.runtime.create(bed.container("a", "sh", "-c", script, tty=True))
        await bed.runtime.start("a")
        await wait_until_async("the first line", lambda: "ready" in bed.runtime.log_path("a").read_text())
        lines = [line.split(" ", 3)[1:] for line in bed.runtime.log_path("a").read_text().splitlines()]
        assert lines == [
            ["stdout", "F", "/dev/pts/0"],
            ["stdout", "F", "xterm"],
            ["stdout", "F", "to stderr"],
            ["stdout", "P", "ready> "],
        ]
        check = await bed.runtime.exec("a", ("sh", "-c", "tty; echo well"), 30)
        assert (check.code, check.output) == (0, "not a tty\nwell\n"), "such as health checks"
        await bed.restart()
        bed.kill("a")
        async with asyncio.timeout(30):
            assert await bed.runtime.wait("a") == Exit(137)
        await bed.runtime.remove("a")
        await bed.runtime.close()

    asyncio.run(main())


def test_resolver_and_hosts(bed: ContainerBed) -> None:
    files = {"resolv_conf": "nameserver 127.0.0.11\n", "hosts": "10.0.0.5 other\n"}
    assert said(bed, "cat /etc/resolv.conf /etc/hosts", **files) == [
        "nameserver 127.0.0.11",
        "10.0.0.5 other",
    ]


def test_sysctls(bed: ContainerBed) -> None:
    path = "/proc/sys/net/ipv4/ip_unprivileged_port_start"
    assert said(bed, f"cat {path}", sysctls={"net.ipv4.ip_unprivileged_port_start": "77"}) == ["77"]
    assert "sysctl" in refused(bed, sysctls={"kernel.no_such": "1"})


@pytest.fixture
def netns() -> Iterator[Path]:
    name = f"cvt{os.getpid()}ns"
    os.system(f"ip netns add {name}")
    yield Path("/run/netns") / name
    os.system(f"ip netns del {name}")


def test_a_given_network_namespace_is_joined(bed: ContainerBed, netns: Path) -> None:
    (link,) = said(bed, "readlink /proc/self/ns/net", netns=str(netns))
    assert link == f"net:[{netns.stat().st_ino}]"
    with pytest.raises(Unavailable, match="/no/such/netns"):
        said(bed, "true", netns="/no/such/netns")


def test_as_many_layers_as_the_kernel_allows(bed: ContainerBed) -> None:
    for number in range(LAYERS_MAX - 1):
        bed.add_layer(text(f"layer{number}", f"{number}\n"))
    assert len(bed.layers) == LAYERS_MAX
    here = Path.cwd()
    assert said(bed, f"cat /layer0 /layer299 /layer{LAYERS_MAX - 2}") == ["0", "299", str(LAYERS_MAX - 2)]
    assert Path.cwd() == here
    bed.add_layer(text("more", ""))
    with pytest.raises(InvalidArgument, match="the image has 501 layers, and the kernel mounts at most 500"):
        said(bed, "true")


def test_the_log_is_rotated_and_no_line_is_lost(bed: ContainerBed, monkeypatch: pytest.MonkeyPatch) -> None:
    """Nine times the size limit: conmon also begins new files by itself, at about the same moments."""
    monkeypatch.setattr("agent.runtime.oci.io.log_rotation.CONTAINER_LOG_CHECK_MS", 20)
    line = "x" * 100
    script = f"""
        i=0
        while [ $i -lt 4000 ]; do
            until [ -e /batch$((i / 800)) ]; do sleep 0.01; done
            echo $i {line}; i=$((i+1)); [ $((i % 40)) -ne 0 ] || sleep 0.01
        done
        sleep 3600
    """
    kept: list[int] = []

    def numbers() -> list[int]:
        numbered = bed.directory.glob("state/containers/a/log.[0-9]*")
        files = sorted(numbered, key=lambda path: int(path.suffix[1:]), reverse=True)
        entries = [entry.split(" ", 3) for p in files for entry in p.read_text().split("\n")[:-1]]
        whole = "".join(rest + ("\n" if tag == "F" else "") for _, _, tag, rest in entries)
        return [int(each.split(" ")[0]) for each in whole.splitlines()]

    async def main() -> None:
        await bed.runtime.open()
        log = LogLimits(max_bytes=60_000, files=40)
        await bed.runtime.create(bed.container("a", "sh", "-c", script, log=log))
        await bed.runtime.start("a")
        for batch in range(5):  # each is twice the limit; the next waits, in case the agent is slow
            await bed.runtime.exec("a", ("touch", f"/batch{batch}"), 30)
            await wait_until_async("a rotation", bed.file("a", f"log.{batch + 2}").exists)
        await wait_until_async("the last line", lambda: numbers()[-1:] == [3999])
        kept[:] = numbers()
        assert len(list(bed.directory.glob("state/containers/a/log.*"))) > 4
        await bed.runtime.remove("a")
        await bed.runtime.close()

    asyncio.run(main())
    assert kept == list(range(4000))


def test_one_log_that_cannot_be_rotated_stops_no_other(
    bed: ContainerBed, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("agent.runtime.oci.io.log_rotation.CONTAINER_LOG_CHECK_MS", 20)
    script = "while :; do echo a line of some length; sleep 0.001; done"

    async def main() -> None:
        await bed.runtime.open()
        for name in ("a", "b"):
            log = LogLimits(max_bytes=2_000, files=2)
            await bed.runtime.create(bed.container(name, "sh", "-c", script, log=log))
        bed.file("a", "log.2").mkdir()  # no file can be renamed to this
        for name in ("a", "b"):
            await bed.runtime.start(name)
        await wait_until_async(
            "the failure", lambda: "could not rotate the log of container a" in caplog.text
        )
        bed.file("b", "log.2").unlink(missing_ok=True)
        await wait_until_async("the other log to be rotated after that", bed.file("b", "log.2").exists)
        assert bed.file("a", "log.2").is_dir()
        for name in ("a", "b"):
            await bed.runtime.remove(name)
        await bed.runtime.close()

    asyncio.run(main())
