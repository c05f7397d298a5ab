"""Devices, CDI files, privileges, shared namespaces and limits on disks, in real containers."""

import asyncio
import json
import os
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from agent.runtime.capabilities import ALL_CAPABILITIES
from agent.runtime.oci import cgroups
from agent.runtime.oci.cgroups import CgroupLayout
from agent.runtime.runtime import Command
from covey.model.specs import Device, DeviceRate
from tests.support.agents.container_bed import ContainerBed
from tests.support.agents.container_scripts import refused, said
from tests.support.waiting import wait_until_async

pytestmark = pytest.mark.root
GPU = (Device("example.com/gpu=0"),)


@pytest.fixture
def disk(tmp_path: Path) -> Iterator[str]:
    """A loop device that begins with `data`."""
    if not Path("/dev/loop-control").exists():
        pytest.skip("this host has no loop devices")
    (tmp_path / "disk").write_bytes(b"data\n".ljust(1 << 20, b"\0"))
    argv = ["losetup", "--find", "--show", str(tmp_path / "disk")]
    path = subprocess.run(argv, capture_output=True, text=True, check=True).stdout.strip()
    yield path
    subprocess.run(["losetup", "--detach", path], check=True)


def write_cdi(bed: ContainerBed, own: dict[str, Any], name: str = "gpu.json", **common: Any) -> None:
    devices = [{"name": "0", "containerEdits": own}, {"name": "1", "containerEdits": {"env": ["OTHER=1"]}}]
    file = {"cdiVersion": "0.7.0", "kind": "example.com/gpu", "devices": devices, "containerEdits": common}
    bed.cdi_dir.mkdir(exist_ok=True)
    (bed.cdi_dir / name).write_text(json.dumps(file))  # which is YAML, too


def test_a_device_can_be_used_only_as_it_was_given(bed: ContainerBed, disk: str, tmp_path: Path) -> None:
    number = os.stat(disk).st_rdev
    own = f"mknod /dev/own b {os.major(number)} {os.minor(number)}; head -n 1 /dev/own || echo closed"
    assert said(bed, own) == ["closed"]
    (tmp_path / "link").symlink_to(disk)
    script = "head -n 1 /dev/data; (echo >/dev/data) || echo read-only"
    assert said(bed, script, devices=(Device(str(tmp_path / "link"), "/dev/data", "r"),)) == [
        "data",
        "read-only",
    ]
    (tmp_path / "all").mkdir()
    os.mknod(tmp_path / "all" / "one", 0o60600, number)
    script = "echo new >/dev/all/one; head -n 1 /dev/all/one"
    assert said(bed, script, devices=(Device(str(tmp_path / "all"), "/dev/all"),)) == ["new"]


def test_what_is_no_device_or_disk_is_refused(bed: ContainerBed, tmp_path: Path) -> None:
    assert "does not exist on this node; attach it" in refused(bed, devices=(Device("/dev/nosuch"),))
    assert "has no devices on this node" in refused(bed, devices=(Device(str(tmp_path)),))
    assert "is not a device on this node; use a bind mount" in refused(bed, devices=(Device(__file__),))
    assert "/dev/null is not a disk" in refused(bed, device_read_bps=(DeviceRate("/dev/null", 99),))


def test_a_cdi_device_brings_its_edits(bed: ContainerBed, disk: str, tmp_path: Path) -> None:
    (tmp_path / "lib").write_text("driver\n")
    steps = ("createRuntime", "poststart", "poststop")
    write_cdi(
        bed,
        {"deviceNodes": [{"path": "/dev/gpu0", "hostPath": disk}], "env": ["GPU=0"]},
        "gpu.yaml",
        mounts=[
            {"hostPath": str(tmp_path / "lib"), "containerPath": "/lib/gpu.so", "options": ["ro", "bind"]}
        ],
        hooks=[
            {"hookName": step, "path": "/bin/sh", "args": ["sh", "-c", f"echo {step} >>{tmp_path}/ran"]}
            for step in steps
        ],
        additionalGids=[44],
    )
    (bed.cdi_dir / "broken.json").write_text("{")
    script = "head -n 1 /dev/gpu0; cat /lib/gpu.so; echo $GPU$OTHER; id -G"
    assert said(bed, script, devices=GPU, user="7:7") == ["data", "driver", "0", "7 44"]
    assert tuple((tmp_path / "ran").read_text().split()) == steps


@pytest.mark.parametrize(
    ("edits", "says"),
    [
        (
            {"deviceNodes": [{"path": "/dev/nosuch"}]},
            "out of date on this node: /dev/nosuch does not exist; load",
        ),
        ({"deviceNodes": [{"path": "/dev/null", "major": 9, "minor": 9}]}, "/dev/null is 1:3, not 9:9"),
        ({"mounts": [{"hostPath": "/lib/gpu.so.1", "containerPath": "/a"}]}, "/lib/gpu.so.1 does not exist"),
        ({"hooks": [{"hookName": "createContainer", "path": "/nosuch"}]}, "/nosuch does not exist"),
        ({"netDevices": [{"name": "a"}]}, "has netDevices, which Covey does not apply"),
        ({"newer": 1}, "gpu.json cannot be read (Object contains unknown field `newer`"),
    ],
)
def test_a_cdi_file_that_does_not_fit_is_named(bed: ContainerBed, edits: dict[str, Any], says: str) -> None:
    write_cdi(bed, edits)
    assert says in refused(bed, devices=GPU)


def test_a_cdi_name_must_be_in_one_file(bed: ContainerBed) -> None:
    assert "which has no CDI file in" in refused(bed, devices=GPU)
    write_cdi(bed, {})
    assert "which has example.com/gpu=0, example.com/gpu=1" in refused(
        bed, devices=(Device("example.com/gpu=2"),)
    )
    write_cdi(bed, {}, "old.json")
    assert "remove the outdated one" in refused(bed, devices=GPU)


def test_a_privileged_container_has_all_that_we_have(bed: ContainerBed, disk: str) -> None:
    script = (
        f"grep -E 'CapEff|Seccomp:' /proc/self/status; head -n 1 {disk}; "
        "grep -E ' /(sys|proc/sys|proc/keys) ' /proc/mounts | cut -d, -f1"
    )
    bounding = next(line for line in Path("/proc/self/status").read_text().splitlines() if "CapBnd" in line)
    expected = [bounding.replace("Bnd", "Eff"), "Seccomp:\t0", "data", "sysfs /sys sysfs rw"]
    assert said(bed, script, privileged=True, capabilities=ALL_CAPABILITIES) == expected


def test_a_privileged_container_is_unconfined(bed: ContainerBed) -> None:
    if not Path("/sys/kernel/security/apparmor/profiles").exists():
        pytest.skip("this host has no AppArmor")
    assert said(bed, "cat /proc/self/attr/current") == ["covey-default (enforce)"]
    assert said(bed, "cat /proc/self/attr/current", privileged=True) == ["unconfined"]


def test_commands_run_in_a_container_that_passes_controllers_on(bed: ContainerBed) -> None:
    """As systemd and Docker do. Its own cgroup can have no processes then."""
    if bed.host.layout is not CgroupLayout.V2:
        pytest.skip("this host does not have cgroup v2 alone")
    script = "cd /sys/fs/cgroup; mkdir init; echo 0 >init/cgroup.procs; echo +pids >cgroup.subtree_control; exec sleep 1h"
    control = Path(f"{bed.host.trees[0].mount}{bed.cgroup}/a/cgroup.subtree_control")

    async def main() -> None:
        await bed.runtime.open()
        await bed.runtime.create(bed.container("a", "sh", "-c", script, privileged=True))
        await bed.runtime.start("a")
        await wait_until_async("the controller", lambda: "pids" in control.read_text())
        assert (await bed.runtime.exec("a", ["true"], 60)).code == 0
        command = Command(args=("sh", "-c", "sleep 600 >/dev/null 2>&1 &"), keeps_background=True)
        async with bed.runtime.open_command("a", command) as session:
            assert (await session.wait()).code == 0
        assert bed.processes("a") == 2
        await bed.runtime.remove("a")
        await bed.runtime.close()

    asyncio.run(main())
    bed.wait_for_no_traces()


def test_namespaces_are_shared_only_on_request(bed: ContainerBed) -> None:
    script = "readlink /proc/self/ns/pid; readlink /proc/self/ns/ipc; stat -c %d /dev/shm"
    ours = [
        os.readlink("/proc/self/ns/pid"),
        os.readlink("/proc/self/ns/ipc"),
        str(os.stat("/dev/shm").st_dev),
    ]
    for settings, shared in (({"pid_mode": "host"}, ours[:1]), ({"ipc_mode": "host"}, ours[1:])):
        assert [each for each in said(bed, script, **settings) if each in ours] == shared


@pytest.mark.parametrize("without_agent", [False, True])
def test_all_processes_end_with_a_container_that_shares_the_pids(
    bed: ContainerBed, without_agent: bool
) -> None:
    async def main() -> None:
        await bed.runtime.open()
        script = "setsid sleep 600 & sleep 600 & wait"
        await bed.runtime.create(bed.container("a", "sh", "-c", script, pid_mode="host"))
        await bed.runtime.start("a")
        await wait_until_async("its processes", lambda: bed.processes("a") == 3)
        check = await bed.runtime.exec("a", ["sh", "-c", "sleep 600 & readlink /proc/self/ns/pid"], 60)
        assert (check.code, check.output.strip()) == (0, os.readlink("/proc/self/ns/pid"))
        assert bed.processes("a") == 3, "a health check leaves nothing, and ends nothing else"
        if without_agent:
            await bed.stop_agent()
            bed.kill("a")
            await wait_until_async("the first process to end", lambda: bed.processes("a") == 2)
            await bed.start_agent()
        else:
            await bed.runtime.signal("a", signal.SIGKILL)
        assert (await bed.runtime.wait("a")).code == 128 + signal.SIGKILL
        assert not cgroups.processes(bed.host.trees, f"{bed.cgroup}/a")
        await bed.runtime.remove("a")
        await bed.runtime.close()

    asyncio.run(main())


def test_limits_of_a_disk_reach_the_kernel(bed: ContainerBed, disk: str) -> None:
    names = ("read_bps", "write_bps", "read_iops", "write_iops")
    limits = {f"device_{name}": (DeviceRate(disk, 1000 + n),) for n, name in enumerate(names)}
    number = f"{os.major(os.stat(disk).st_rdev)}:{os.minor(os.stat(disk).st_rdev)}"
    files, expected = (
        [f"blkio/blkio.throttle.{name}_device" for name in names],
        [f"{number} 100{n}" for n in range(4)],
    )
    if bed.host.layout is CgroupLayout.V2:
        files, expected = ["io.max"], [f"{number} rbps=1000 wbps=1001 riops=1002 wiops=1003"]
    assert said(bed, f"cd /sys/fs/cgroup; cat {' '.join(files)}", blkio_weight=500, **limits) == expected


@pytest.mark.campaign
def test_a_limit_slows_a_reader_down(bed: ContainerBed, disk: str) -> None:
    """1 MiB at 256 KiB/s takes 4 s. A busy machine only makes it longer."""
    script = "cat /proc/uptime; dd if=/dev/d of=/dev/null bs=16k iflag=direct; cat /proc/uptime"
    lines = said(
        bed, script, devices=(Device(disk, "/dev/d", "r"),), device_read_bps=(DeviceRate(disk, 256 << 10),)
    )
    began, ended = (float(line.split()[0]) for line in lines)
    print(f"{ended - began:.2f} s")
    assert ended - began > 3
