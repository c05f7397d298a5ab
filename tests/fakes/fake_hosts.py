"""Hosts behind a fake `ssh`, which hands the command to a shell as sshd does. `tests/hosts` has real ones.

Covey's scripts run as they are. apt, dpkg's database, systemd and sudo are scripts that keep their state in a folder
for each host, and note their calls. A host's file `running` names the installation from which its coveyd runs, and
`locked-qq` or `locked-qy` has the next `apt-get update` or `install` find a lock.
"""

import os
import subprocess
import sys
from pathlib import Path

from covey.version import VERSION
from tests.support.waiting import TIMEOUT_S

OLD_VERSION = "0.2.0-20260101.120000+debian13"
PACKAGED_UNIT = "{ path=/usr/bin/coveyd ; argv[]=/usr/bin/coveyd }"
_PROGRAMS = {
    "ssh": """
echo "ssh $*" >>"$HOSTS/calls"
export FAKE_UID=0
while [ "$1" != -- ]; do [ "$1" != -l ] || [ "$2" = root ] || FAKE_UID=1000; shift; done
export HOST="$HOSTS/$2"
[ -d "$HOST" ] || { echo "ssh: Could not resolve hostname $2" >&2; exit 255; }
shift 2
echo "Welcome, says a login script"
export SSH_CONNECTION="192.0.2.200 50000 $(cat "$HOST/address" 2>/dev/null) 22"
export COVEY_HOST="unix://$(cat "$HOST/socket")"
[ $FAKE_UID = 0 ] || [ "$(/usr/bin/id -u)" != 0 ] || exec setpriv --bounding-set=-all --inh-caps=-all sh -c "$*"
exec sh -c "$*"
""",
    "id": "echo $FAKE_UID",
    "readlink": 'test -e "$HOST/running" && echo installed.new',
    "tr": """
[ -e "$HOST/running" ] && [ "$1" = '\\0' ] || exec /usr/bin/tr "$@"
echo "/usr/lib/covey/$(cat "$HOST/running")/bin/python"
""",
    "uname": 'echo "${HOST##*/}"',
    "sudo": """
echo "sudo ${HOST##*/}" >>"$HOSTS/calls"
[ "$1" = -n ] && [ -e "$HOST/nopasswd" ] || { echo "sudo: a password is required" >&2; exit 1; }
shift
SSH_CONNECTION= FAKE_UID=0 exec "$@"
""",
    "dpkg": '[ "$1" = --print-architecture ] || exec /usr/bin/dpkg "$@"\necho amd64',
    "dpkg-query": """
case "$*" in
    --listfiles*) shift; printf '/usr/lib/systemd/system/%s.service\\n' "$@" ;;
    *Status*) cat "$HOST/status" ;;
    *) cat "$HOST/version" ;;
esac
""",
    "systemctl": """
case "$*" in
    *ActiveState*) cat "$HOST/state" ;;
    *MainPID*) echo 1 ;;
    *ExecStart*) cat "$HOST/unit" ;;
    restart*) echo "restart ${HOST##*/}" >>"$HOSTS/calls"; echo installed.new >"$HOST/running" ;;
    list-unit-files*) echo "own.service enabled enabled" ;;
    disable*) echo "$*" >>"$HOSTS/calls" ;;
    enable*) echo active >"$HOST/state" ;;
    *) exit 1 ;;
esac
""",
    "apt-get": f"""
for last; do :; done
if [ -e "$HOST/locked$1" ]; then
    rm "$HOST/locked$1"
    echo "E: Could not get lock /var/lib/apt/lists/lock. It is held by process 9 (apt-get)" >&2
    exit 100
fi
[ "$last" != update ] || rm -f "$HOST/no-lists"
[ ! -e "$HOST/no-lists" ] || {{ echo "E: Unable to locate package"; exit 100; }}
case " $* " in
    *" satisfy "*) case "$last" in *python3.99*) echo "Depends: $last but it is not installable"; exit 100 ;; esac ;;
    *" install "*)
        case "$*" in *--install-recommends*) ;; *) echo "routes would lack haproxy"; exit 100 ;; esac
        echo "install ${{HOST##*/}}" >>"$HOSTS/calls"
        dpkg-deb --field "$last" Version >"$HOST/version"
        echo '{PACKAGED_UNIT}' >"$HOST/unit"
        echo half-configured >"$HOST/status"
        sh "$HOST/postinst" || exit 100
        echo installed >"$HOST/status" ;;
esac
""",
}


def build_package(
    folder: Path, covey_version: str = VERSION, *, compression: str = "xz", **fields: str
) -> Path:
    """An empty package, whose version has the form that `make deb` gives it."""
    release, _, commit = covey_version.partition("+")
    version = f"{release.replace('.dev', '~dev')}-20260131.120000{commit and f'.{commit}'}+debian13"
    control = {"Package": "covey", "Version": version, "Architecture": "amd64", "Depends": "python3.13"}
    control |= {"Maintainer": "nobody", "Description": "for tests", **fields}
    tree = folder / f"tree{len(list(folder.iterdir()))}"
    (tree / "DEBIAN").mkdir(parents=True)
    (tree / "DEBIAN").chmod(0o755)
    (tree / "DEBIAN/control").write_text("".join(f"{name}: {value}\n" for name, value in control.items()))
    file = tree.with_suffix(".deb")
    subprocess.run(
        ["dpkg-deb", f"-Z{compression}", "--build", tree, file], check=True, capture_output=True, timeout=60
    )
    return file


class FakeHosts:
    """The hosts, and a machine that reaches them. Users other than root have no more rights than a file's owner."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        (folder / "bin").mkdir()
        (folder / "calls").touch()
        for name, script in _PROGRAMS.items():
            self.add_program(name, script)
        path = f"{folder / 'bin'}:{Path(sys.executable).parent}:{os.environ['PATH']}"
        self.variables = {"PATH": path, "HOSTS": str(folder)}

    def add_program(self, name: str, script: str) -> None:
        (self.folder / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
        (self.folder / "bin" / name).chmod(0o755)

    def add_blank(self, name: str, socket: Path) -> None:
        self.set(name, socket=str(socket), state="inactive", unit="", status="", version="", postinst="")

    def add_installed(self, name: str, socket: Path) -> None:
        self.add_blank(name, socket)
        self.set(name, state="active", unit=PACKAGED_UNIT, status="installed", version=OLD_VERSION)

    def set(self, name: str, **files: str) -> None:
        (self.folder / name).mkdir(exist_ok=True)
        for file, text in files.items():
            (self.folder / name / file).write_text(text)

    @property
    def calls(self) -> str:
        """All command lines of ssh, and each use of sudo and apt."""
        return (self.folder / "calls").read_text()

    def installations(self) -> list[str]:
        """The hosts on which apt has installed, in that order."""
        return [line.split()[1] for line in self.calls.splitlines() if line.startswith("install ")]

    def environment(self) -> dict[str, str]:
        """Return the variables of a command that reaches these hosts."""
        return os.environ | self.variables | {"COVEY_HOST": f"unix://{self.folder}/none.sock"}

    def covey(self, *arguments: object, code: int = 0) -> str:
        """Run a command that must end with `code`; returns all that it prints."""
        done = subprocess.run(
            [sys.executable, "-m", "cli", *map(str, arguments)],
            env=self.environment(),
            cwd=self.folder,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=4 * TIMEOUT_S,
            check=False,
        )
        assert done.returncode == code, done.stdout
        return done.stdout
