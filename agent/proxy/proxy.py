"""What the rest of the agent needs of the proxy for routes."""

from collections.abc import AsyncGenerator, Callable, Sequence
from typing import Protocol

from agent.audit_result import AuditResult
from covey.model.assignments import ProxyCertificates
from covey.model.networks.tables import NetworkTable
from covey.model.objects import NodeCondition
from covey.v1.route_traffic_pb2 import ReadRouteLog, RouteLog, RouteTraffic


class Proxy(Protocol):
    """Serves the cluster's routes on this node."""

    async def run(self, is_connected: Callable[[], bool]) -> None:
        """Keep the proxy as it should be, until cancelled. It serves on after that."""
        ...

    def set_table(self, network_id: str, table: NetworkTable | None) -> None:
        """Serve the routes in a network's table; None if the node has left the network."""
        ...

    async def wait_table(self, network_id: str) -> None:
        """Wait until no request goes to a task that has left that table. Raises `Unavailable` after a bounded time."""
        ...

    def set_certificates(self, certificates: ProxyCertificates) -> None:
        """Serve exactly these from now on; if the node is `denied`, stop the proxy.

        Until the first call, the proxy keeps what the previous agent gave it.
        """
        ...

    async def wait_logins(self) -> None:
        """Wait until the proxy takes no password but those last set. Raises `Unavailable` after a bounded time."""
        ...

    def conditions(self) -> tuple[NodeCondition, ...]:
        """Why routes, or some of them, are not served."""
        ...

    def read_traffic(self) -> Sequence[RouteTraffic]:
        """The figures of each route. This blocks, so call it in a thread. Raises `Unavailable`."""
        ...

    def read_activity(self) -> str:
        """A text that stays the same while no request begins or ends. As `read_traffic`, but cheap."""
        ...

    def read_log(self, asked: ReadRouteLog) -> AsyncGenerator[RouteLog, None]:
        """Yield the last requests, and with `follow` the next ones until cancelled. Raises `Unavailable`."""
        ...

    async def audit(self, *, repair: bool = False) -> AuditResult:
        """Compare what the proxy has with what it should have; with `repair`, apply the difference first."""
        ...
