"""The files of one container under `STATE/containers/ID`, and the record from which the next agent takes it over."""

import os
from enum import StrEnum
from pathlib import Path

import msgspec
from msgspec import Struct

from covey.model.logs.log_origin import LogOrigin

_PAGE_BYTES = 4096


class RecordedPhase(StrEnum):
    """How far the creation of a container has come. It is recorded before each step that another process takes."""

    CREATING = "creating"
    CREATED = "created"
    STARTING = "starting"
    RUNNING = "running"


class ContainerRecord(Struct, frozen=True, gc=False):
    """What the next agent needs to find a container's processes. Stored as `record.json`.

    `volumes` are the names of those that it uses; None if an earlier release wrote this. `shares_pids`: it has no PID
    namespace of its own. `has_hooks`: only the OCI runtime may start and delete it, as that runs them.

    A pid is valid only together with its start time (`*_start`, clock ticks since boot) and the boot id.
    """

    id: str
    phase: RecordedPhase
    boot_id: str
    cgroup: str
    pid: int = 0
    pid_start: int = 0
    conmon_pid: int = 0
    conmon_start: int = 0
    stop_signal: str = ""
    log_bytes_max: int = 0
    log_files: int = 1
    volumes: tuple[str, ...] | None = None
    shares_pids: bool = False
    has_hooks: bool = False


class ContainerNotes(Struct, frozen=True):
    """What people see of a container, and no other file has. Stored as `notes.json`; older releases wrote none."""

    labels: dict[str, str] = {}
    image_id: str = ""
    exposed_ports: tuple[str, ...] = ()
    entrypoint: tuple[str, ...] = ()
    layers: tuple[str, ...] = ()
    log_origin: LogOrigin | None = None
    service: str = ""


class Bundle(Struct, frozen=True, gc=False):
    """The paths of one container's files."""

    directory: Path

    @property
    def id(self) -> str:
        """The container's id, which is the directory's name."""
        return self.directory.name

    @property
    def rootfs(self) -> Path:
        """Where the overlay is mounted."""
        return self.directory / "rootfs"

    @property
    def upper(self) -> Path:
        """The files that the container writes: the overlay's upper layer."""
        return self.directory / "upper"

    @property
    def kept(self) -> Path:
        """A link to the directory of its owner, if it has one. `upper` and `work` are there then."""
        return self.directory / "kept"

    @property
    def volumes_filled(self) -> Path:
        """Exists once a container of the same owner has filled its empty volumes from the image."""
        return self.kept / "volumes-filled"

    @property
    def work(self) -> Path:
        """The working directory of overlayfs."""
        return self.directory / "work"

    @property
    def layers(self) -> Path:
        """Links to the image's layers, by which they are mounted."""
        return self.directory / "layers"

    @property
    def lower(self) -> Path:
        """A list of the image's layers, for those who read the container's files after its end."""
        return self.directory / "lower.json"

    @property
    def config(self) -> Path:
        """The OCI runtime specification. It is a link for as long as it has secrets: see `secret_variables.py`."""
        return self.directory / "config.json"

    @property
    def plain_config(self) -> Path:
        """What takes the place of `config` once the container is created, if that is a link."""
        return self.directory / "config.plain.json"

    @property
    def variables(self) -> Path:
        """A link to the values of the container's secret variables, if it has any."""
        return self.directory / "variables.json"

    @property
    def notes(self) -> Path:
        """What `Runtime.describe` tells, and the OCI runtime need not know."""
        return self.directory / "notes.json"

    @property
    def record(self) -> Path:
        """The record for the next agent."""
        return self.directory / "record.json"

    @property
    def temporary_pause(self) -> Path:
        """Exists if the container's last pause was the agent's own, and not a user's."""
        return self.directory / "temporary-pause"

    @property
    def log(self) -> Path:
        """The container's stdout and stderr, written by conmon."""
        return self.directory / "log"

    @property
    def next_log(self) -> Path:
        """The file that conmon opens, and renames to `log`, when it begins a new log."""
        return self.directory / "log.tmp"

    @property
    def control(self) -> Path:
        """The fifo from which conmon reads commands."""
        return self.directory / "ctl"

    @property
    def conmon_pid(self) -> Path:
        """Conmon's pid file."""
        return self.directory / "conmon.pid"

    @property
    def pid(self) -> Path:
        """The container's pid file."""
        return self.directory / "pid"

    @property
    def exit_dir(self) -> Path:
        """The directory in which conmon writes the exit code, in a file named by the id."""
        return self.directory / "exit"

    @property
    def exit_code(self) -> Path:
        """The file with the exit code. conmon writes it atomically."""
        return self.exit_dir / self.id

    @property
    def oom(self) -> Path:
        """A file that exists once the kernel has killed a process for lack of memory."""
        return self.directory / "oom"

    def file(self, name: str) -> Path:
        """A file that is mounted into the container (`hosts`, `resolv.conf`, `hostname`)."""
        return self.directory / name

    def write_record(self, record: ContainerRecord) -> None:
        """Replace the record; who is killed meanwhile leaves the old or the new one.

        It is not synced to disk: after a power loss no container runs. So it is written over the old one, by a single
        call, which takes a tenth of the time of another file. The kernel finishes one that is within a page.
        """
        body = msgspec.json.encode(record)
        fd = os.open(self.record, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC, 0o644)
        try:
            body = body.ljust(os.fstat(fd).st_size)  # spaces over what is left of the old one
            if len(body) <= _PAGE_BYTES:
                os.pwrite(fd, body, 0)
                return
        finally:
            os.close(fd)
        fresh = self.directory / "record.json.new"
        fresh.write_bytes(body)
        os.replace(fresh, self.record)

    def read_record(self) -> ContainerRecord | None:
        """The record; None if there is none, or it cannot be read, as after a crash while it was created."""
        try:
            return msgspec.json.decode(self.record.read_bytes(), type=ContainerRecord)
        except (FileNotFoundError, msgspec.DecodeError):
            return None

    def read_pid(self, path: Path) -> int:
        """The number in a pid file, or 0."""
        try:
            return int(path.read_text())
        except (FileNotFoundError, ValueError):
            return 0

    def read_exit_code(self) -> int | None:
        """The exit code that conmon wrote; None if there is none yet."""
        try:
            return int(self.exit_code.read_text())
        except (FileNotFoundError, NotADirectoryError, ValueError):
            return None
