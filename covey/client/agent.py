"""Calls the agent on this host directly, which works even if no manager answers."""

from covey import limits
from covey.errors import CoveyError, FailedPrecondition, Interrupted, Unreachable
from covey.model.diagnosis.audit import AuditReport
from covey.v1 import dispatcher_pb2
from covey.wire.codec import from_message
from covey.wire.services import NodeAgentService

from .connection import open_socket
from .daemon import DaemonInfo, ProcessInfo, connect_daemon
from .host import Host
from .views import AuditedNode

_AGAIN = "try again in a moment"


async def audit_node(host: Host, *, repair: bool = False) -> AuditedNode:
    """Audit this host's node. With `repair`, it also repairs what it can.

    If the agent does not respond, the result has the reason in `unanswered`, as in an audit by a manager. Raises
    `Unavailable` if no coveyd runs, `PermissionDenied` if we are not root, `FailedPrecondition` if this is no node.
    """
    async with connect_daemon(host) as daemon:
        info = await daemon.info()
    if not info.node_id:
        raise FailedPrecondition(_no_node(info))
    request = dispatcher_pb2.AuditQuestion(repair=repair)
    report, unanswered = AuditReport(), ""
    try:
        async with open_socket(host, "agent") as channel:
            answer = await channel.call(NodeAgentService.audit, request, limits.audit_wait_s)
        report, unanswered = from_message(answer.report, AuditReport), answer.refusal
    except CoveyError as error:
        unanswered = _why(host, info, error)
    return AuditedNode(info.node_id, info.node_name, report, unanswered)


def _no_node(info: DaemonInfo) -> str:
    if info.under_way:
        return f"{info.under_way} is in progress on this host; wait until it is done"
    return (
        "this host is not in a cluster, so there is nothing to audit; run `covey init` or `covey join` first"
    )


def _why(host: Host, info: DaemonInfo, error: CoveyError) -> str:
    """Explain why the agent did not respond, and what to do."""
    agent = next((each for each in info.processes if each.name == "agent"), ProcessInfo())
    if not agent.running:
        if info.under_way:
            return f"{info.under_way} is in progress on this host, so its agent is not running; {_AGAIN}"
        died = f" ({agent.last_error})" if agent.last_error else ""
        return (
            f"its agent is not running{died}; coveyd restarts it automatically, and its log has the details"
        )
    if isinstance(error, Unreachable):
        return f"its agent has just been started and does not listen at {host.agent_socket} yet; {_AGAIN}"
    if isinstance(error, Interrupted):
        return f"{error}; {_AGAIN}, and check the log of its agent"
    return str(error)
