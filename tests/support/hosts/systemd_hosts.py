"""Debian 13 hosts with systemd for `tests/hosts`: the Python side of the scripts there."""

import itertools
import os
import shlex
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import cache
from pathlib import Path

from tests.support.clusters import crashes
from tests.support.releases import released
from tests.support.repository import ROOT
from tests.support.runs import leftovers
from tests.support.waiting import wait_until

SCRIPTS = ROOT / "tests/hosts"
BUILD_S, COMMAND_S, UNTIL_S = 1800, 900, 180
OUTSIDE = "192.0.2.100"
WEB, TOOLS = "registry.test/demo/web:1", "registry.test/demo/tools:1"
APT = "apt-get -qy -o Dpkg::Use-Pty=0"
_numbers = itertools.count(1)


@cache
def build_package(commit: str = "", as_release: str = "") -> Path:
    """Return the package of this checkout or of a commit. Without that commit in the clone, the test is skipped."""
    if commit:
        released.require(commit)
    argv = ["env", f"AS_RELEASE={as_release}", SCRIPTS / "package.sh", commit]
    return Path(subprocess.check_output(argv, text=True, timeout=BUILD_S).strip())


class Shell:
    """A place where bash runs as root. `prefix` is the command that runs a program there."""

    def __init__(self, name: str, prefix: Sequence[str]) -> None:
        self.name, self.prefix = name, prefix

    def attempt(self, command: str, timeout_s: float = COMMAND_S) -> subprocess.CompletedProcess[str]:
        """Run a command that may fail. Of several lines, it stops at the first that fails."""
        return subprocess.run(
            [*self.prefix, "bash", "-ec", command],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=timeout_s,
            check=False,
        )

    def run(self, command: str, timeout_s: float = COMMAND_S) -> str:
        """Run a command that must succeed; return its standard output."""
        done = self.attempt(command, timeout_s)
        assert done.returncode == 0, f"{self.name}: {command}\n{done.stdout}{done.stderr}"
        return done.stdout.strip()

    def until(self, command: str, timeout_s: float = UNTIL_S) -> str:
        """Repeat a command until it succeeds; return its standard output."""
        output = errors = ""

        def succeeds() -> bool:
            nonlocal output, errors
            done = self.attempt(command, timeout_s)
            output, errors = done.stdout, done.stderr
            return done.returncode == 0

        wait_until(f"{self.name}: {command}", succeeds, timeout_s, lambda: output + errors)
        return output.strip()


class Host(Shell):
    """The host hN at 192.0.2.N."""

    def __init__(self, script: Sequence[str], folder: Path, number: int) -> None:
        super().__init__(f"h{number}", [*script, "on", str(number)])
        self.number, self.address = number, f"192.0.2.{number}"
        self._disk = folder / self.name

    def upload(self, file: Path) -> str:
        """Copy a file to the host; return its path there."""
        shutil.copy(file, self._disk / "var/tmp")
        return f"/var/tmp/{file.name}"

    def network_repairs(self) -> list[str]:
        """What the agent has had to repair since the boot."""
        lines = self.run("journalctl -b -o cat -u coveyd").splitlines()
        return [line for line in lines if "repaired this host's network" in line]

    def reboot(self) -> None:
        """Reboot, and wait until systemd answers again. Its units may still be starting."""
        boot_id = "/proc/sys/kernel/random/boot_id"
        before = self.run(f"cat {boot_id}")
        self.attempt("systemctl reboot")  # the shutdown may kill the command
        self.until(
            f"grep -v {before} {boot_id} && systemctl is-system-running | grep -E '^(init|start|run|degr)'"
        )


class Hosts:
    """A set of hosts on a network of their own. `outside` is the operator's machine, whose `covey` talks to h1."""

    def __init__(self) -> None:
        name = f"{leftovers.prefix()}-{next(_numbers)}"
        self.folder = ROOT / "build/hosts/sets" / name
        self.namespace = Path(f"/run/netns/{name}-hosts")  # the network of `outside`
        self._script = ["env", f"COVEY_HOSTS_NAME={name}", str(SCRIPTS / "hosts.sh")]
        self._hosts = dict[int, Host]()
        environment = ["env", "-C", str(self.folder), "COVEY_HOST=ssh://root@192.0.2.1"]
        self.outside = Shell("outside", [*self._script, "outside", *environment])

    def __getitem__(self, number: int) -> Host:
        return self._hosts[number]

    def __iter__(self) -> Iterator[Host]:
        return iter(self._hosts.values())

    def up(self, *numbers: int, btrfs: str = "") -> list[Host]:
        """Boot hosts, blank or as they were left, and wait until their units have started.

        With `btrfs`, a size such as `2G`, blank ones get a Btrfs for their volumes, which each boot mounts.
        """
        self._call("up", *numbers, btrfs=btrfs)
        return [self._hosts.setdefault(each, Host(self._script, self.folder, each)) for each in numbers]

    def cut(self, *numbers: int) -> None:
        """Cut the power of hosts. Unlike real ones, they lose no cached writes."""
        self._call("cut", *numbers)

    def cable(self, number: int, where: str) -> None:
        """Take a running host `out` of the network, or put it `in` again."""
        self._call("cable", number, where)

    def down(self) -> None:
        self._call("down")

    def save_logs(self) -> None:
        """Copy coveyd's journal from each running host, for the check for crashes."""
        for host in self:
            if (done := host.attempt("timeout 60 journalctl -q -a -o cat -u coveyd")).returncode == 0:
                (self.folder / f"{host.name}.log").write_text(done.stdout)

    def cluster(
        self, package: Path, managers: int = 1, workers: int = 0, init: str = "", btrfs: str = ""
    ) -> list[Host]:
        """Boot hosts, and add them with `covey node add`. `init` has further options for the first."""
        first, *others = self.up(*range(1, managers + workers + 1), btrfs=btrfs)
        add = f"covey node add --package {shlex.quote(str(package))}"
        self.outside.run(f"env -u COVEY_HOST {add} --init {init} root@{first.address}")
        for host in others:
            role = "manager" if host.number <= managers else "worker"
            self.outside.run(f"{add} --role {role} root@{host.address}")
        return [first, *others]

    def _call(self, *words: object, btrfs: str = "") -> None:
        argv = ["env", f"COVEY_HOSTS_BTRFS={btrfs}", *self._script, *map(str, words)]
        subprocess.run(argv, timeout=BUILD_S, check=True)


running = list[Hosts]()
"""The sets that exist now."""


@contextmanager
def new_hosts() -> Iterator[Hosts]:
    """An empty set of hosts, which is removed afterwards."""
    running.append(hosts := Hosts())
    crashes.watch(hosts.folder, "*.log")
    try:
        yield hosts
    finally:
        running.remove(hosts)
        crashes.release(hosts.folder)
        hosts.down()


def prepare() -> Path:
    """Build the hosts' system and the package under test side by side; return the package."""
    with ThreadPoolExecutor() as pool:
        system = pool.submit(subprocess.check_output, [SCRIPTS / "system.sh"], timeout=BUILD_S)
        package = build_package(os.environ.get("COVEY_HOSTS_COMMIT", ""))
        system.result()
    return package
