"""Refuses the restore of backups: for its risks, or for the data of a node that is alive."""

# shell: calls the node

import asyncio
from collections.abc import Sequence

from covey.backups.selection import ChosenBackup
from covey.errors import FailedPrecondition, Unavailable
from covey.model.backups import SeriesEntry
from covey.model.names import node_name
from covey.v1.node_calls_pb2 import NodeCallRequest
from manager.backups.restore_plan import NodeHasData
from manager.backups.restore_warnings import emptied_volume_risks, passed_over_warnings, torn_database_risks
from manager.data_check.check import check_change
from manager.dispatcher.call_node import CallNode, last_response
from manager.store.draft import Draft
from manager.store.view import View

NODE_PROBE_S = 5.0


def checked_backups(
    view: View, found: Sequence[SeriesEntry], chosen: Sequence[ChosenBackup], accepts_risk: bool, code: str
) -> list[str]:
    """Return the warnings about the backups that are `chosen` of those `found`, or refuse their risks."""
    risks = [*torn_database_risks(view, chosen), *emptied_volume_risks(found, chosen)]
    return [
        *(f"when this backup was made: {each}" for each in chosen[0].backup.warnings),
        *check_change(Draft(view), accepted=accepts_risk, code=code, others=risks),
        *passed_over_warnings(chosen),
    ]


async def checked_refusal(call_node: CallNode, refusal: NodeHasData) -> FailedPrecondition:
    """Return the error to report. A node that has just died counts as ready until its heartbeats are missed."""
    probe = NodeCallRequest(node_id=refusal.node.id)
    probe.find_host_paths.SetInParent()  # without paths, so the node has nothing to do
    try:
        async with asyncio.timeout(NODE_PROBE_S):
            await last_response(call_node, probe)
    except (TimeoutError, Unavailable):
        return FailedPrecondition(
            f"node {node_name(refusal.node)} has the data that would be replaced, but does not answer; if it is lost, "
            "wait until `covey node ls` shows it as Down, and run this command again"
        )
    return FailedPrecondition(str(refusal))
