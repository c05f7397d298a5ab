"""Sends each call to dockerd and to Covey, and fails at the first one after which they differ."""

from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from random import Random
from string import ascii_letters

import pytest

from tests.support.docker_api.compared_daemon import ComparedDaemon
from tests.support.docker_api.compared_fields import Fields
from tests.support.docker_api.container_calls import Call
from tests.support.docker_api.meant_differences import MISSING, Excuse
from tests.support.docker_api.random_calls import draw
from tests.support.waiting import wait_until


class Comparison:
    """One sequence of calls."""

    def __init__(self, docker: ComparedDaemon, covey: ComparedDaemon, excuses: Sequence[Excuse]) -> None:
        self.docker, self.covey, self._excuses = docker, covey, excuses
        self._sent: list[Call] = []
        self._differing: list[str] = []

    def run(self, *sequence: Call) -> None:
        """After each call, compare the answers, and all that the daemons show once the container is at rest."""
        for call in sequence:
            self.compare_answers(call)
            self._compare_views(call.container)

    def run_random(self, random: Random, length: int) -> None:
        for _ in range(length):
            self.run(draw(random, self.docker.inspect_all(), ascii_letters[len(self.docker.ids)]))

    def compare_answers(self, call: Call) -> None:
        """Compare nothing else: for a call after which the daemons are meant to differ, or never come to rest."""
        self._sent.append(call)
        print(call)  # for a failure that is no difference, such as a call that hangs
        if call.awaited:
            self._until(f"dockerd to say {call.awaited}", lambda: call.awaited in str(self.docker.send(call)))
            self._until("the same answer", lambda: self._agree(lambda daemon: daemon.send(call)))
        else:
            self.compare(lambda daemon: daemon.send(call))

    def compare(self, read: Callable[[ComparedDaemon], Fields]) -> None:
        if not self._agree(read):
            pytest.fail(self._report(), pytrace=False)

    def _compare_views(self, container: str) -> None:
        def is_alike() -> bool:
            rests = self.covey.is_at_rest(container)
            return self._agree(lambda daemon: daemon.view(container)) and rests

        self._until("dockerd's container to come to rest", lambda: self.docker.is_at_rest(container))
        self._until("Covey's container to come to rest, and be like dockerd's", is_alike)
        for daemon in (self.docker, self.covey):
            daemon.events.forget_shown()

    def _until(self, what: str, check: Callable[[], bool]) -> None:
        wait_until(what, check, details=self._report)

    def _agree(self, read: Callable[[ComparedDaemon], Fields]) -> bool:
        with ThreadPoolExecutor() as threads:
            docker, covey = threads.map(read, (self.docker, self.covey))
        call = str(self._sent[-1])
        self._differing = []
        for field in sorted(docker.keys() | covey.keys()):
            theirs, ours = docker.get(field, MISSING), covey.get(field, MISSING)
            if theirs != ours and not any(each.covers(call, field, docker, covey) for each in self._excuses):
                self._differing.append(f"{field}: dockerd {theirs}, Covey {ours}")
        return not self._differing

    def _report(self) -> str:
        messages = {"dockerd": self.docker.message, "Covey": self.covey.message}
        lines = ["After these calls:", *(f"  {each}" for each in self._sent)]
        lines += ["these fields differ:", *(f"  {each}" for each in self._differing)]
        return "\n".join([*lines, *(f"{who} said: {text}" for who, text in messages.items() if text)])
