"""The agent's unix socket, by which root on this host reaches the node while no manager answers."""

# shell: serves the agent's unix socket

from collections.abc import AsyncGenerator, AsyncIterable, AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path

from agent.calls.call_server import CallServer
from agent.session.messages import AuditAnswer, AuditQuestion
from covey.errors import Unavailable
from covey.v1 import dispatcher_pb2
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.wire.codec import from_message, to_message
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.server import serve_unix
from covey.wire.services import NodeAgentService
from covey.wire.standby_calls import refuse_standby_call

AnswerAudit = Callable[[AuditQuestion], Awaitable[AuditAnswer]]


class LocalServer:
    """Serves `NodeAgentService`. Until the agent sets `answer_audit`, audits are refused."""

    def __init__(self) -> None:
        self.answer_audit: AnswerAudit | None = None
        self.calls = CallServer()

    def bindings(self) -> list[BoundMethod]:
        """List the methods this serves."""
        return [bind(NodeAgentService.audit, self.audit), bind(NodeAgentService.call, self.call)]

    async def audit(
        self, request: dispatcher_pb2.AuditQuestion, caller: Caller
    ) -> dispatcher_pb2.AuditAnswer:
        """Audit this node."""
        if self.answer_audit is None:
            raise Unavailable(
                "the agent has just started and is still recovering this node's containers; try again in a moment"
            )
        answer = await self.answer_audit(from_message(request, AuditQuestion))
        return to_message(answer, dispatcher_pb2.AuditAnswer)

    def call(
        self, requests: AsyncIterable[NodeCallRequest], caller: Caller
    ) -> AsyncGenerator[NodeCallResponse, None]:
        """Do something on this node."""

        async def checked() -> AsyncIterator[NodeCallRequest]:
            async for each in requests:
                refuse_standby_call(each)
                yield each

        return self.calls.answer(checked())

    @asynccontextmanager
    async def serving(self, path: Path) -> AsyncIterator[None]:
        """Serve on a socket that only root can open, while the block runs."""
        server = await serve_unix(path, self.bindings())
        try:
            yield
        finally:
            await server.stop()
