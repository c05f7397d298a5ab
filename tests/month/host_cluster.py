"""Three hosts with systemd as an `AppCluster`. A fourth is the SFTP server of the backups."""

import json
import os
import random
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path

from covey.errors import Unavailable
from tests.apps.app_cluster import COMMAND_S, connect_from
from tests.month.records import Records
from tests.support.hosts.systemd_hosts import Host, Hosts
from tests.support.waiting import wait_until, wait_until_none

RECOVERY_S = 400
_FOLLOWED_S = 2400


class HostCluster:
    """Commands go by ssh to the first of `entries`. Clients go to any, or by the `records` once Covey keeps them.

    `code` is the folder of the `covey` command, and `package` the flags with which it adds a host.
    """

    domain = "test"

    def __init__(self, hosts: Hosts, code: Path, btrfs: str = "", package: Sequence[str] = ()) -> None:
        self.hosts, self.code, self.package = hosts, code, package
        self.btrfs = btrfs  # for new hosts
        self.nodes = self.entries = list(hosts)
        self.records: Records | None = None

    @contextmanager
    def through(self, *entries: Host) -> Iterator[None]:
        """Use only these hosts for a while, as a load balancer in front of them would."""
        before, self.entries = self.entries, list(entries)
        try:
            yield
        finally:
            self.entries = before

    @contextmanager
    def only(self, host: Host) -> Iterator[None]:
        """Send all clients to this host, whatever the records say."""
        records, self.records = self.records, None
        try:
            with self.through(host):
                yield
        finally:
            self.records = records

    @contextmanager
    def without(self, host: Host) -> Iterator[None]:
        """Keep clients away from a host for work by hand."""
        records = self.records
        assert records is not None
        with self.through(*self.others(host)):
            self.covey("node", "update", "--dns-address", "none", host.name)
            self.until("the cached record to expire", lambda: host.address not in records.addresses())
            yield
            self.covey("node", "update", "--dns-address", "auto", host.name)

    def expect_loss(self) -> None:
        if self.records:
            self.records.expect_loss()

    def until_published(self) -> None:
        """Wait until clients get the addresses of all nodes, and no others."""
        if records := self.records:
            wanted = {each.address for each in self.nodes}
            self.until_none("wrong addresses", lambda: wanted ^ set(records.addresses()))

    def named(self, name: str) -> Host:
        return next(each for each in self.nodes if each.name == name)

    def others(self, *hosts: Host) -> list[Host]:
        return [each for each in self.nodes if each not in hosts]

    def variables(self) -> dict[str, str]:
        return dict(os.environ)

    def attempt(
        self,
        arguments: Sequence[str],
        variables: Mapping[str, str],
        folder: Path,
        timeout_s: float = COMMAND_S,
    ) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [*self._prefix(folder), "covey", *arguments],
            env=variables,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=timeout_s,
            check=False,
        )

    @contextmanager
    def follow(
        self, arguments: Sequence[str], variables: Mapping[str, str], folder: Path
    ) -> Iterator[Iterator[str]]:
        """Run a command that must succeed, and yield its lines. Leaving early kills it."""

        def lines() -> Iterator[str]:
            assert process.stdout is not None
            for line in process.stdout:
                print(time.strftime("%X"), line, end="", flush=True)
                yield line.strip()
            assert process.wait() == 0

        print(f"\n{time.strftime('%X')} $ covey", *arguments, flush=True)
        with subprocess.Popen(
            [*self._prefix(folder), "timeout", str(_FOLLOWED_S), "covey", *arguments],
            env=variables,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            process_group=0,
        ) as process:
            try:
                yield lines()
            finally:
                if process.poll() is None:
                    os.killpg(process.pid, signal.SIGKILL)

    def _prefix(self, folder: Path) -> list[str]:
        return [
            *(*self.hosts.outside.prefix, "env", "-C", str(folder)),
            f"COVEY_HOST=ssh://root@{self.entries[0].address}",
            f"PYTHONPATH={self.code}",
            f"XDG_CACHE_HOME={self.hosts.folder / 'cache'}",
        ]

    def covey(self, *arguments: str, timeout_s: float = COMMAND_S) -> str:
        done = self.attempt(arguments, os.environ, self.hosts.folder, timeout_s)
        if done.returncode:
            raise Unavailable(
                f"covey {' '.join(arguments)}: exit code {done.returncode}: {done.stdout}{done.stderr}"
            )
        return done.stdout

    def connect(self, port: int, timeout_s: float) -> socket.socket:
        if records := self.records:
            return records.connect(port, timeout_s)
        return connect_from(self.hosts.namespace, (random.choice(self.entries).address, port), timeout_s)

    def root_certificate(self) -> str:
        return (self.hosts.folder / "issuer.pem").read_text()

    def backup_storage(self, _folder: Path) -> str:
        (server,) = self.hosts.up(4)
        known = f"{server.address} {server.run('cat /etc/ssh/ssh_host_ed25519_key.pub')}"
        key = (self.hosts.folder / "system/ssh.key").read_text()
        return f"RESTIC_REPOSITORY=sftp:admin@{server.address}:/home/admin/backups\nSSH_KNOWN_HOSTS={known}\n{key}"

    def until(self, what: str, check: Callable[[], object]) -> object:
        return wait_until(what, check, RECOVERY_S, self.log_tails)

    def until_none(self, what: str, find: Callable[[], object]) -> None:
        wait_until_none(what, find, RECOVERY_S, self.log_tails)

    def log_tails(self) -> str:
        tail = "journalctl -n 30 -o cat -u coveyd"
        return "\n".join(f"--- {each.name}\n{each.attempt(tail).stdout}" for each in self.nodes)

    def unsettled(self) -> list[str]:
        """The services that lack tasks or have too many, or else the managers that cannot be reached."""
        listed = self.covey("service", "ls", "--filter=mode=replicated", "--format={{.Replicas}} {{.Name}}")
        if found := [line for line in listed.splitlines() if len(set(line.split()[0].split("/"))) > 1]:
            return found
        managers = json.loads(self.covey("cluster", "status", "--format=json"))[0]["managers"]
        return [each["hostname"] for each in managers if each["reachability"] != "reachable"]

    def until_sent(self, *volumes: str) -> None:
        """Wait until the standbys of these volumes have what was written before this call."""
        now = f"{datetime.now(UTC):%FT%T.%f}"

        def behind() -> set[str]:
            standbys = (
                each.get("standby") for each in json.loads(self.covey("volume", "ls", "--format=json"))
            )
            return set(volumes) - {
                each["volume"] for each in standbys if each and (each["equal_at"] or "") >= now
            }

        self.until_none("standbys that are behind", behind)

    def nodes_of(self, *services: str) -> set[str]:
        listed = self.covey(
            "service", "ps", "--filter=desired-state=running", "--format={{.Node}}", *services
        )
        return set(listed.split())

    def running_tasks(self, *services: str) -> set[str]:
        """Of these services, or of all."""
        named = services or self.covey("service", "ls", "-q").split()
        return set(self.covey("service", "ps", "-q", "--filter=desired-state=running", *named).split())
