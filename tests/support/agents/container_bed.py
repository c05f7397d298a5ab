"""A test bed for real containers, with unpacked image layers and its own cgroup and directories."""

import os
import shutil
import signal
import tarfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from agent.runtime.oci import cgroups
from agent.runtime.oci.bundle import Bundle
from agent.runtime.oci.host_info import HostInfo, probe_host
from agent.runtime.oci.idmapped_mounts import remove_staged
from agent.runtime.oci.oci_runtime import OciRuntime
from agent.runtime.runtime import Container
from agent.volumes.node_trash import TrashPolicy
from covey.io import process
from covey.io.process import require_program
from covey.model.specs import ContainerSpec, Mount
from devcluster.images.oci_layout import LayerEntry, busybox_layer
from tests.support.waiting import wait_until, wait_until_async


def unpack(entries: Sequence[LayerEntry], directory: Path) -> str:
    """Unpack a layer's entries in the format of overlayfs, and return the directory."""
    directory.mkdir(parents=True)
    for entry in entries:
        path = directory / entry.path
        path.parent.mkdir(parents=True, exist_ok=True)
        if path.name.startswith(".wh."):
            os.mknod(path.with_name(path.name.removeprefix(".wh.")), 0o020000, os.makedev(0, 0))
        elif entry.kind == tarfile.DIRTYPE:
            path.mkdir(exist_ok=True)
            path.chmod(entry.mode)
            os.chown(path, entry.uid, entry.gid)
        elif entry.kind == tarfile.SYMTYPE:
            path.symlink_to(entry.link)
        else:
            path.write_bytes(entry.data)
            path.chmod(entry.mode)
            os.chown(path, entry.uid, entry.gid)
    return str(directory)


class ContainerBed:
    """One test's node. It shares neither its directories nor its cgroup with other tests."""

    def __init__(self, directory: Path, host: HostInfo, name: str) -> None:
        self.directory = directory
        self.host = host
        self.cgroup = f"/{name}"
        self.layers: tuple[str, ...] = (unpack(busybox_layer(), directory / "layer"),)
        self.cdi_dir = directory / "cdi"
        self.runtime = self.new_runtime()

    def new_runtime(self) -> OciRuntime:
        return OciRuntime(
            self.directory / "state",
            self.directory / "run",
            self.cgroup,
            self.host,
            cdi_dirs=[str(self.cdi_dir)],
            trash_policy=TrashPolicy(high_percent=100),
        )

    def container(self, name: str, *args: str, mounts: tuple[Mount, ...] = (), **settings: Any) -> Container:
        layers = settings.pop("layers", self.layers)
        of_spec = {key: settings.pop(key) for key in settings.keys() - Container.__struct_fields__}
        spec = ContainerSpec(**of_spec)
        return Container(id=name, spec=spec, layers=layers, args=args, mounts=mounts, **settings)

    @property
    def runc(self) -> str:
        """The path of this machine's runc."""
        return require_program("runc", "runc")

    def stand_in(self, program: str, text: str, monkeypatch: pytest.MonkeyPatch) -> Path:
        """Replace a program by the script `text`."""
        folder = self.directory / "programs"
        folder.mkdir(exist_ok=True)
        (folder / program).write_text(text)
        (folder / program).chmod(0o755)
        monkeypatch.setattr(process, "_PLACES", f"{folder}:{process._PLACES}")
        return folder / program

    def add_layer(self, *entries: LayerEntry) -> None:
        """Put a layer on top of the image."""
        self.layers = (unpack(entries, self.directory / f"layer{len(self.layers)}"), *self.layers)

    async def restart(self) -> None:
        await self.stop_agent()
        await self.start_agent()

    async def stop_agent(self) -> None:
        await self.runtime.close()

    async def start_agent(self) -> None:
        self.runtime = self.new_runtime()
        await self.runtime.open()

    def file(self, name: str, which: str) -> Path:
        return self.directory / "state" / "containers" / name / which

    async def settled(self, name: str) -> None:
        pid = self.file(name, "pid").read_text()
        await wait_until_async(
            "the container's program to run",
            lambda: Path(f"/proc/{pid}/exe").readlink() == Path("/bin/busybox"),
        )

    def kill(self, name: str) -> None:
        os.kill(int(self.file(name, "pid").read_text()), signal.SIGKILL)

    def processes(self, name: str) -> int:
        return len(cgroups.processes(self.host.trees, f"{self.cgroup}/{name}"))

    def with_files(self) -> set[str]:
        folder = self.directory / "run" / "files"
        return {each.name for each in folder.iterdir()} if folder.exists() else set()

    def adopted(self, name: str) -> list[str]:
        """Return the children of the container's first process, including zombies, which it never reaps."""
        pid = self.file(name, "pid").read_text().strip()
        return Path(f"/proc/{pid}/task/{pid}/children").read_text().split()

    def traces(self) -> list[str]:
        """List what this bed has left on the host: mounts, container cgroups and processes."""
        mine = f"{self.directory}/"
        mounts = [line for line in Path("/proc/self/mountinfo").read_text().splitlines() if mine in line]
        groups = [
            str(each)
            for tree in self.host.trees
            for each in (Path(tree.mount) / self.cgroup.lstrip("/")).glob("*/")
            if each.name != "conmon"
        ]
        return mounts + groups + [str(pid) for pid in cgroups.processes(self.host.trees, self.cgroup)]

    def wait_for_no_traces(self) -> None:
        """Conmon ends a moment after its container."""
        wait_until("nothing to be left", lambda: not self.traces(), details=lambda: "\n".join(self.traces()))

    def clear(self) -> None:
        """Remove everything, whatever state the test left it in."""
        while cgroups.kill(self.host.trees, self.cgroup):
            pass
        for line in reversed(Path("/proc/self/mountinfo").read_text().splitlines()):
            target = line.split()[4]
            if target.startswith(f"{self.directory}/"):
                os.system(f"umount -l '{target}'")
        for each in self.directory.glob("state/containers/*"):
            remove_staged(Bundle(each))
        cgroups.remove(self.host.trees, self.cgroup)
        shutil.rmtree(self.directory, ignore_errors=True)


@contextmanager
def container_bed(directory: Path, name: str) -> Iterator[ContainerBed]:
    bed = ContainerBed(directory, probe_host(), name)
    try:
        yield bed
    finally:
        bed.clear()
