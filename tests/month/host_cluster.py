"""Three hosts with systemd as an `AppCluster`. A fourth is the SFTP server of the backups."""

import json
import os
import random
import socket
import subprocess
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path

from covey.errors import Unavailable
from tests.apps.app_cluster import COMMAND_S, connect_from
from tests.support.hosts.systemd_hosts import Host, Hosts
from tests.support.waiting import wait_until, wait_until_none

RECOVERY_S = 400


class HostCluster:
    """Commands go by ssh to the first of `entries`, and clients to any. `code` is the folder of the `covey` command."""

    domain = "test"

    def __init__(self, hosts: Hosts, code: Path, btrfs: str = "") -> None:
        self.hosts, self.code = hosts, code
        self.btrfs = btrfs  # for new hosts
        self.nodes = self.entries = list(hosts)

    @contextmanager
    def through(self, *entries: Host) -> Iterator[None]:
        """Use only these hosts for a while, as a load balancer in front of them would."""
        before, self.entries = self.entries, list(entries)
        try:
            yield
        finally:
            self.entries = before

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
        own = [f"COVEY_HOST=ssh://root@{self.entries[0].address}", f"PYTHONPATH={self.code}"]
        return subprocess.run(
            [*self.hosts.outside.prefix, "env", "-C", folder, *own, "covey", *arguments],
            env=variables,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=timeout_s,
            check=False,
        )

    def covey(self, *arguments: str, timeout_s: float = COMMAND_S) -> str:
        done = self.attempt(arguments, os.environ, self.hosts.folder, timeout_s)
        if done.returncode:
            raise Unavailable(
                f"covey {' '.join(arguments)}: exit code {done.returncode}: {done.stdout}{done.stderr}"
            )
        return done.stdout

    def connect(self, port: int, timeout_s: float) -> socket.socket:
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
