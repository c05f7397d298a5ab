"""A Raft group with each member in its own process, on real ports and disks."""

import json
import os
import select
import signal
import subprocess
import sys
from functools import partial
from pathlib import Path
from typing import Any

from covey.identity import NodeIdentity
from covey.model.states import NodeRole
from tests.support.hosts.pki import Authority
from tests.support.processes.ports import free_port
from tests.support.waiting import wait_until

ROOT = Path(__file__).parents[3]
MEMBER = Path(__file__).parent / "raft_process.py"
ANSWER_TIMEOUT_S = 60.0


class Failed(Exception):
    """A member answered with an error."""


class RaftProcess:
    """One member: its process, which can be killed and restarted, and its files."""

    def __init__(self, directory: Path, authority: Authority, identity: NodeIdentity) -> None:
        self.directory = directory
        self._authority, self._identity = authority, identity
        self.address = f"127.0.0.1:{free_port()}"
        self.id = 0
        self.node_id = ""
        self._process: subprocess.Popen[bytes] | None = None

    def start(self, *, bootstrap: bool = False, known_members: list[list[Any]] | None = None) -> None:
        """Start the process, and wait until it is ready."""
        self.directory.mkdir(exist_ok=True)
        config = {
            "cluster_id": self._authority.cluster_id,
            "key": self._identity.key_pem.decode(),
            "certificate": self._identity.certificate_pem.decode(),
            "root": self._identity.root_pem.decode(),
            "directory": str(self.directory / "manager"),
            "address": self.address,
            "bootstrap": bootstrap,
            "known_members": known_members or [],
        }
        path = self.directory / "config.json"
        path.write_text(json.dumps(config))
        with (self.directory / "journal").open("ab") as journal:
            self._process = subprocess.Popen(
                [sys.executable, str(MEMBER), str(path)],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=journal,
                env={**os.environ, "PYTHONPATH": str(ROOT)},
            )
        self.id, self.node_id, self.address = self.receive()["ready"]

    def send(self, do: str, **what: Any) -> None:
        """Send a command; `receive` reads the answer."""
        assert self._process is not None
        assert self._process.stdin is not None
        self._process.stdin.write(json.dumps({"do": do, **what}).encode() + b"\n")
        self._process.stdin.flush()

    def receive(self, seconds: float = ANSWER_TIMEOUT_S) -> dict[str, Any]:
        """Read the next answer."""
        assert self._process is not None
        assert self._process.stdout is not None
        if not select.select([self._process.stdout], [], [], seconds)[0]:
            raise Failed(f"{self.directory.name} did not answer within {seconds:g} s")
        line = self._process.stdout.readline()
        if not line:
            raise Failed(
                f"{self.directory.name} has ended: {(self.directory / 'journal').read_text()[-2000:]}"
            )
        answer: dict[str, Any] = json.loads(line)
        if "error" in answer:
            raise Failed(answer["error"])
        return answer

    def ask(self, do: str, **what: Any) -> Any:
        """Send a command, and return its answer."""
        self.send(do, **what)
        return self.receive()["answer"]

    def has_caught_up_with(self, leader: "RaftProcess") -> bool:
        return bool(self.ask("look")["applied"] >= leader.ask("look")["applied"])

    def send_signal(self, number: signal.Signals) -> None:
        """Stop, continue or kill the process."""
        assert self._process is not None
        self._process.send_signal(number)

    @property
    def runs(self) -> bool:
        """Whether the process was started, and not stopped or killed since."""
        return self._process is not None

    def kill(self) -> None:
        """Kill the process with SIGKILL."""
        if self._process is not None:
            self._process.kill()
            self._process.communicate()
            self._process = None

    def stop(self) -> None:
        """Shut the process down cleanly."""
        if self._process is not None:
            self._process.communicate(timeout=20)
            self._process = None


class RaftRing:
    """The members of one group; the first bootstraps it."""

    def __init__(self, directory: Path, size: int = 3) -> None:
        authority = Authority()
        self.members = [
            RaftProcess(directory / f"m{n}", authority, authority.node(NodeRole.MANAGER)) for n in range(size)
        ]

    def form(self) -> RaftProcess:
        """Start all members as voters of one group, and return the leader."""
        first, *others = self.members
        first.start(bootstrap=True)
        known = [[first.id, first.node_id, first.address, True]]
        for member in others:
            # Its id is drawn when it starts; the address is known before.
            member.start(known_members=known)
            fields = [member.id, member.node_id, member.address]
            first.ask("change", member=[*fields, False])
            wait_until("a learner to catch up", partial(member.has_caught_up_with, first), 30)
            first.ask("change", member=[*fields, True])
            known.append([*fields, True])
        return first

    def leader(self, *, but: RaftProcess | None = None) -> RaftProcess:
        """Wait until a running member other than `but` is the leader, and return it."""
        running = [member for member in self.members if member.runs and member is not but]
        return wait_until("a leader", lambda: [m for m in running if m.ask("look")["leads"]], 30)[0]

    def close(self) -> None:
        """Kill what still runs."""
        for member in self.members:
            member.kill()
