"""Prints what a deploy has to say of its files: risks each time, and a harmless matter when it begins or changes."""

from collections.abc import Callable, Iterable
from functools import cached_property

from cli.app import print_notes, print_warnings, run
from cli.compose import Problem
from covey.client.cluster import connect
from covey.client.host import Host
from covey.errors import CoveyError
from covey.model.stacks import stack_of
from covey.model.updates.known_warnings import known_warnings, warning_digest


class FileWarnings:
    """For one deploy of a stack, which sends the `digests` along. Without a `host`, as for a plan, all is printed."""

    def __init__(self, host: Host | None = None, stack: str = "") -> None:
        self._host, self._stack = host, stack
        self.digests = set[str]()

    def warn(self, problems: Iterable[Problem]) -> None:
        """Print the risks, and the other warnings that are news."""
        print_warnings(str(each) for each in problems if each.is_risk or self._is_news(each.matter))

    def warn_if_new(self, text: str, matter: str = "") -> None:
        """Print a harmless warning. It needs a `matter` if its text differs between machines."""
        self._print(print_warnings, text, matter or text)

    def note_if_new(self, text: str) -> None:
        """Print a note, unless the last deploy had it too."""
        self._print(print_notes, text, text)

    def _print(self, show: Callable[[Iterable[str]], None], text: str, matter: str) -> None:
        if self._is_news(matter):
            show([text])

    def _is_news(self, matter: str) -> bool:
        self.digests.add(digest := warning_digest(matter))
        return digest not in self._known

    @cached_property
    def _known(self) -> frozenset[str]:
        async def ask(host: Host) -> frozenset[str]:
            async with connect(host) as cluster:
                found = await cluster.services()
            return known_warnings(e.service for e in found if stack_of(e.revision.spec.labels) == self._stack)

        if (host := self._host) is None:
            return frozenset()
        try:
            return run(lambda: ask(host))
        except CoveyError:  # so all is shown, and the deploy's own call reports the error
            return frozenset()
