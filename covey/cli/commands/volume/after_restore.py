"""Finds out what a restored volume means for the slots that have their data on other nodes."""

from collections.abc import Collection, Sequence

from covey.client.cluster import ClusterClient
from covey.io.waiting import Poll
from covey.model.missing_data import awaited_data
from covey.model.names import listed, node_name
from covey.model.objects import Node, Task
from covey.wording.volume_copies import VolumeCopies, claimants

TAKEOVER_WAIT_S = 10.0  # for the node to report the restore, and the leader to give it a task that waits
TAKEOVER_POLL_S = 0.2


async def restore_notes(cluster: ClusterClient, before: VolumeCopies, name: str, node: Node) -> list[str]:
    """Say whether a task that waited starts on the node of a restored volume, or else how to switch to it."""
    claimed = [each for each in before.locations or () if each.name == name and each.claims]
    if not claimed or any(each.node_id == node.id for each in claimed):
        return []
    slots = {slot for each in claimed for slot in claimants(each)}
    services = {each.service.id: each.service.name for each in await cluster.services()}
    services = {id: each for id, each in services.items() if any(s.startswith(f"{each}.") for s in slots)}
    if not services:
        return []
    poll = Poll(TAKEOVER_POLL_S, TAKEOVER_WAIT_S)
    while True:
        tasks = [
            (slot, task)
            for id, service in services.items()
            for task in await cluster.tasks(service_id=id)
            if (slot := f"{service}.{task.slot}") in slots and task.desired_state.wants_up
        ]
        if arrived := [slot for slot, task in tasks if task.node_id == node.id]:
            return [f"{listed(arrived)} starts on node {node_name(node)} now, with the restored files"]
        waiting = [slot for slot, task in tasks if _waits(task)]
        if not waiting or not await poll.again():
            return [_switch_text(waiting, slots, name, node_name(node))]


def _waits(task: Task) -> bool:
    return not task.node_id or awaited_data(task) is not None


def _switch_text(waiting: Sequence[str], slots: Collection[str], name: str, node: str) -> str:
    switch = f"to switch to the restored copy: covey volume use {name} --node {node}"
    if waiting:
        service = waiting[0].rpartition(".")[0]
        return f"{listed(waiting)} still waits, and `covey service why {service}` says for what; {switch}"
    return f"the data of {listed(sorted(slots))} is still the copy on another node; {switch}"
