"""One call of this node, as the operations see it."""

# shell: reads the input of a call

from collections.abc import AsyncGenerator, AsyncIterator, Callable, Mapping
from dataclasses import dataclass

from covey.errors import Unavailable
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

    async def data(self, if_cut_off: str) -> AsyncIterator[bytes]:
        """Yield the data of the input. Raises `Unavailable` with that text if the caller hangs up before its end."""
        async for request in self.requests:
            if request.HasField("end_of_input"):
                return
            yield request.data
        raise Unavailable(if_cut_off)


Operation = Callable[[ReceivedCall], AsyncGenerator[NodeCallResponse, None]]
Operations = Mapping[str, Operation]
"""Operations by the name of their field in `NodeCallRequest`."""
