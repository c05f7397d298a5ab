"""Makes the plan of a confirmed change again, and refuses the change if that is not what the caller was shown."""

# shell: waits for a dry run

from collections.abc import Awaitable, Callable
from typing import TypeVar

from google.protobuf.message import Message
from msgspec.structs import replace

from covey.client.plan_digests import plan_digest
from covey.client.views import NodePlan, Plan, StackRollback
from covey.errors import Conflict, Refused
from covey.wire.codec import from_message
from covey.wire.method import Caller

_Request = TypeVar("_Request")


async def check_confirmed(
    caller: Caller,
    plan: Callable[[_Request, Caller], Awaitable[Message]],
    request: _Request,
    kind: type[Plan | NodePlan | StackRollback],
) -> None:
    """Raise `Conflict` if the caller has confirmed another plan than the answer to `request`, of this `kind`."""
    if not caller.plan_digest:
        return
    try:  # as it was shown: before its risks were accepted
        present = await plan(request, replace(caller, plan_digest="", risk_code=""))
    except Refused as error:
        raise Conflict(
            f"nothing was done, because the confirmed plan is no longer possible: {error}"
        ) from error
    if plan_digest(from_message(present, kind)) != caller.plan_digest:
        raise Conflict("nothing was done, because the plan has changed since it was shown; look at it again")
