"""What the agent asks of the DNS server of its node. `feed_client.DnsFeed` implements it."""

from collections.abc import Iterable
from typing import Protocol

from agent.audit_result import AuditResult
from covey.model.networks.tables import NetworkTable

from .feed import Resolver


class Names(Protocol):
    """The DNS server as the agent sees it. The agent publishes tables and resolvers.

    Publishing never blocks and never fails: the data is kept, sent as soon as the server listens, and sent again after
    a restart of either side. Only the latest state of each thing is sent.
    """

    def reset(self, tables: Iterable[NetworkTable], resolvers: Iterable[Resolver]) -> None:
        """Publish exactly these. Call it once at the start; until then the server keeps what it has."""
        ...

    def set_table(self, table: NetworkTable) -> None:
        """Publish the network's new table."""
        ...

    def drop_table(self, network_id: str) -> None:
        """Remove a network's table. Does nothing if there is none."""
        ...

    def set_resolver(self, resolver: Resolver) -> None:
        """Serve this container, or serve it with new settings."""
        ...

    def drop_resolver(self, task_id: str) -> None:
        """Stop serving a container. Does nothing if it is not served."""
        ...

    async def wait_table(self, network_id: str, timeout_ms: int | None = None) -> None:
        """Wait until the server answers from the network's newest table, at most `timeout_ms` (1 s by default).

        Raises Unavailable with the server's reason, or after the timeout. Returns at once if the table was dropped.
        """
        ...

    async def wait_resolver(self, task_id: str, timeout_ms: int | None = None) -> None:
        """Wait until the container's newest resolver is open, at most `timeout_ms` (5 s by default).

        Call it before the container starts. Raises Unavailable with the server's reason, or if the time
        is over; FailedPrecondition if no resolver was set for the task.
        """
        ...

    def remarks(self) -> tuple[str, ...]:
        """Which containers sent queries lately that were dropped, in words for people."""
        ...

    async def audit(self, *, repair: bool = False) -> AuditResult:
        """Report the differences between what the server serves and what was published.

        With `repair`, publish everything again first. Raises Unavailable if the server does not answer.
        """
        ...
