"""One call of this node, as the operations see it."""

from collections.abc import AsyncGenerator, AsyncIterator, Callable, Mapping
from dataclasses import dataclass

from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse


@dataclass(frozen=True, slots=True)
class ReceivedCall:
    """What a call asks for (`request`), and the further requests, which are its input.

    Reading `requests` slowly slows down whoever sends them. They end when the caller can send nothing more.
    """

    request: NodeCallRequest
    requests: AsyncIterator[NodeCallRequest]

    @property
    def task_id(self) -> str:
        """The task that is meant."""
        return self.request.task_id


Operation = Callable[[ReceivedCall], AsyncGenerator[NodeCallResponse, None]]
Operations = Mapping[str, Operation]
"""Operations by the name of their field in `NodeCallRequest`."""
