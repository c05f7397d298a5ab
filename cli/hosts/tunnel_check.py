"""Keeps tasks off a new node until its tunnels are known to work: the other nodes could not reach them."""

from collections.abc import Callable

from click import echo
from msgspec.structs import replace

from covey.client.cluster import connect
from covey.client.daemon import DaemonInfo
from covey.client.encryption import check_tunnels
from covey.client.host import Host
from covey.client.retry import retry_on_conflict, retry_unavailable
from covey.errors import FailedPrecondition
from covey.model.specs import NodeSpec
from covey.model.states import Availability

UNCHECKED_LABEL = "covey.unchecked-tunnels"
"""On a node that `node add` has paused, so that its next run does not undo a pause that a person has chosen."""


async def mark_unchecked(host: Host, node_id: str) -> None:
    """Store that a node which has joined paused is to become active after the check."""
    await _change(host, node_id, lambda spec: replace(spec, labels={**spec.labels, UNCHECKED_LABEL: "true"}))


async def check_and_activate(host: Host, info: DaemonInfo) -> None:
    """Raise an error if the cluster encrypts, and the tunnels of a node do not work. Else end its wait for that."""
    async with connect(host) as cluster:
        waits = UNCHECKED_LABEL in (await cluster.get_node(info.node_id)).spec.labels
        try:
            if (await cluster.cluster()).spec.encrypt_networks:
                await check_tunnels(cluster.channel, info.node_id)
        except FailedPrecondition as error:
            raise FailedPrecondition(
                f"{info.node_name} is in the cluster{' and stays paused' if waits else ''}, but its tunnels do not "
                f"work. {error}. Then run this command again, which repeats the check"
            ) from error
    if waits:
        await _change(host, info.node_id, _checked)
        echo(f"The tunnels of {info.node_name} work.")


def _checked(spec: NodeSpec) -> NodeSpec:
    labels = {key: value for key, value in spec.labels.items() if key != UNCHECKED_LABEL}
    is_paused = spec.availability is Availability.PAUSE
    return replace(spec, labels=labels, availability=Availability.ACTIVE if is_paused else spec.availability)


async def _change(host: Host, node_id: str, changed: Callable[[NodeSpec], NodeSpec]) -> None:
    async def attempt() -> None:
        async with connect(host) as cluster:
            node = await cluster.get_node(node_id)
            await cluster.update_node(node.id, node.meta.version, changed(node.spec))

    await retry_on_conflict(lambda: retry_unavailable(attempt))
