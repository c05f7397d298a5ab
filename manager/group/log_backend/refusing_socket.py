"""The manager's local socket while it cannot open its log: every call is refused with the reason."""

# shell: serves the local socket

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

from covey.errors import CoveyError, Unavailable
from covey.wire import server as wire
from covey.wire.method import Bidirectional, BoundMethod, Caller, ServerStream
from covey.wire.services import ControlService, LogsService, NodeCallsService, all_methods

_SERVICES = (ControlService.name, LogsService.name, NodeCallsService.name)


class RefusingSocket:
    """Listens from the first `refuse` until `close`. Otherwise people would be told that this node is no manager."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._reason = ""
        self._server: wire.Server | None = None

    async def refuse(self, error: CoveyError) -> None:
        """Answer calls with this error from now on."""
        self._reason = f"the manager on this host cannot start, and keeps trying: {error}"
        if self._server is None:
            bindings = [
                BoundMethod(
                    each, self._stream if isinstance(each, ServerStream | Bidirectional) else self._call
                )
                for each in all_methods()
                if each.service in _SERVICES
            ]
            self._server = await wire.serve_unix(self._path, bindings)

    async def close(self) -> None:
        """Stop listening."""
        if self._server is not None:
            await self._server.stop(0)

    async def _call(self, request: Any, caller: Caller) -> Any:
        raise Unavailable(self._reason)

    async def _stream(self, request: Any, caller: Caller) -> AsyncIterator[Any]:
        yield await self._call(request, caller)
