"""Tells people what the leader's autoscaler has calculated. Only the leader has the samples."""

# shell: answers calls

from collections.abc import Callable, Sequence

from covey.v1.control_pb2 import ExplainScalingRequest, ExplainScalingResponse
from covey.wire.method import BoundMethod, Caller, bind
from covey.wire.services import ControlService


def autoscaling_bindings(explain: Callable[[str], Sequence[str]]) -> list[BoundMethod]:
    """List the methods. `explain` returns the lines for the id of a service."""

    async def explain_scaling(request: ExplainScalingRequest, caller: Caller) -> ExplainScalingResponse:
        return ExplainScalingResponse(lines=explain(request.service_id))

    return [bind(ControlService.explain_scaling, explain_scaling)]
