"""Runs `covey migrate`, and compares the files of volumes without any of Covey's code."""

import hashlib
import os
import shlex
import struct
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

from tests.support.commands import warm_covey
from tests.support.waiting import TIMEOUT_S

PASSPHRASE = "a passphrase"
# user::rw-, user:1234:r--, group::r--, mask::r--, other::---, as the kernel stores it
_ACL = struct.pack("<I" + "HHi" * 5, 2, 1, 6, -1, 2, 4, 1234, 4, 4, -1, 16, 4, -1, 32, 0, -1)


@dataclass
class Migration:
    """An export in `folder`, and the cluster whose coveyd has `socket`."""

    folder: Path
    socket: Path

    @property
    def file(self) -> Path:
        return self.folder / "swarm.export"

    def arguments(self, verb: str, *more: str) -> list[str]:
        (self.folder / "passphrase").write_text(f"{PASSPHRASE}\n")
        return ["migrate", verb, "--passphrase-file", str(self.folder / "passphrase"), str(self.file), *more]

    @property
    def variables(self) -> dict[str, str]:
        path = os.pathsep.join(
            [str(self.folder / "bin"), str(Path(sys.executable).parent), os.environ["PATH"]]
        )
        return os.environ | {"COVEY_HOST": f"unix://{self.socket}", "NO_COLOR": "1", "PATH": path}

    def run(self, verb: str, *more: str, code: int = 0) -> str:
        """All that the command prints. It must end with this exit code."""
        done = warm_covey.run(self.arguments(verb, *more), self.variables, 240)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    def start(self, verb: str, *more: str) -> subprocess.Popen[bytes]:
        command = [sys.executable, "-m", "cli", *self.arguments(verb, *more)]
        return subprocess.Popen(command, env=self.variables, stdout=subprocess.DEVNULL)

    def follow(self, output: str, title: str) -> None:
        """Run the commands that an import has printed under a title."""
        lines = output.partition(f"\n{title}\n")[2].splitlines()
        commands = lines[
            : next((at for at, line in enumerate(lines) if not line.startswith("  ")), len(lines))
        ]
        assert commands, output
        subprocess.run(
            ["bash", "-ec", "\n".join(commands)],
            env=self.variables,
            check=True,
            timeout=4 * TIMEOUT_S,
            stdout=subprocess.DEVNULL,
        )

    def program(self, name: str, script: str) -> None:
        """Put a shell script on the PATH of all commands."""
        path = self.folder / "bin" / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)

    def local_ssh(self, docker_socket: Path | str = "") -> None:
        """Stand in for ssh: give its last argument to a shell of this machine, as sshd would on the other one."""
        host = shlex.quote(f"unix://{docker_socket}")
        self.program("ssh", f'for last; do :; done; DOCKER_HOST={host} exec sh -c "$last"')


def write_odd_files(folder: Path) -> None:
    """Write what a careless copy loses."""
    (folder / "sub dir").mkdir(parents=True)
    (folder / "sub dir" / ("long" * 40)).write_bytes(os.urandom(70_000))
    (folder / os.fsdecode(b"not \xff UTF-8\n")).touch()
    (folder / "owned").write_text("rows\n")
    os.chown(folder / "owned", 999, 998)
    for name, value in (("user.z", b"\0\1"), ("user.a", b"first"), ("system.posix_acl_access", _ACL)):
        os.setxattr(folder / "owned", name, value)
    os.link(folder / "owned", folder / "same")
    (folder / "link").symlink_to("/nowhere")
    os.mkfifo(folder / "fifo")
    with (folder / "holes").open("wb") as file:
        file.seek(5 << 20)
        file.write(b"end")


def files_of(folder: Path) -> dict[str, object]:
    """All that there is to say of each file in a folder, and of the folder."""
    found = dict[str, object]()
    for path in (folder, *folder.rglob("*")):
        status, is_link = path.lstat(), path.is_symlink()
        data = os.readlink(path).encode() if is_link else path.read_bytes() if path.is_file() else b""
        found[str(path.relative_to(folder))] = (
            *(status.st_mode, status.st_uid, status.st_gid, status.st_mtime_ns, status.st_nlink),
            {} if is_link else {name: os.getxattr(path, name) for name in os.listxattr(path)},
            hashlib.sha256(data).hexdigest(),
        )
    return found
