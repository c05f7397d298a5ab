"""Reads the volumes of nodes concurrently, with a timeout for each node."""

from collections.abc import Iterable, Sequence

from msgspec import Struct

from covey import limits
from covey.errors import CoveyError, NotFound
from covey.model.names import node_name
from covey.model.objects import Node
from covey.model.standbys import StandbyStatus
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse
from covey.v1.volumes_pb2 import ListVolumes, Volume
from covey.wire.channel import Channel

from . import all_nodes


class SetAsideCopy(Struct, frozen=True):
    """Files that a volume had until `cause` replaced them. `size_bytes` is -1 if it is not known."""

    id: str
    at_ns: int = 0
    cause: str = ""
    size_bytes: int = -1


class NodeVolume(Struct, frozen=True):
    """A volume of one node. `size_bytes` is -1 if it is not known.

    `used_by` names the tasks that use it, or will once they have a container. Ended tasks are in `held_by`: they have
    a container still, and their successors may need the files. `kept_because` says why no prune removes it in any case.

    The last fields are what the managers know, which nodes do not say: the slots that return to this
    copy, that it is old, and the node to which it is being moved. If its node is `unreachable`, nothing else is known.
    An `unconfirmed` copy may be newer than the backup from which the cluster was restored.
    `last_backup_at_ns` is of its last good scheduled backup or dump, or 0; only `covey volume ls` sets it.
    `set_aside` is what `covey volume revert` can bring back, the oldest first.
    `fault` says why no task can get it: `vanished`, `replaced` or `unmounted`.
    `awaited_by` are the tasks that wait for it or for a disk. `trash_off`: its node sets no files aside.
    `standby` is its standby copy, on the node named `standby_node`; only `covey volume ls` and `inspect` set these.
    `id` is that of its record, and `state` as `covey.model.volume_states.state_word` has it. `home` names the nodes that
    have the present files of its name: its own node, unless it is old.
    """

    name: str
    node: str = ""
    node_id: str = ""
    driver: str = "local"
    labels: dict[str, str] = {}
    options: dict[str, str] = {}
    created_at_ns: int = 0
    mountpoint: str = ""
    size_bytes: int = -1
    used_by: tuple[str, ...] = ()
    held_by: tuple[str, ...] = ()
    kept_because: str = ""
    claimed_by: tuple[str, ...] = ()
    superseded: bool = False
    moving_to: str = ""
    unreachable: bool = False
    unconfirmed: bool = False
    last_backup_at_ns: int = 0
    set_aside: tuple[SetAsideCopy, ...] = ()
    fault: str = ""
    awaited_by: tuple[str, ...] = ()
    trash_off: bool = False
    standby: StandbyStatus | None = None
    standby_node: str = ""
    id: str = ""
    state: str = ""
    home: str = ""

    @property
    def dangling(self) -> bool:
        """Whether no container has it, and a prune would remove it."""
        return not self.references

    @property
    def references(self) -> int:
        """How many tasks have it; 1 if it is kept without any, as Docker's clients take 0 for space to reclaim."""
        return len(self.used_by + self.held_by) or int(bool(self.kept_because))


class NodeAnswers(Struct, frozen=True):
    """What nodes answered to one request, and the errors of those that did not."""

    answers: Sequence[tuple[Node, NodeCallResponse]]
    problems: Sequence[tuple[Node, CoveyError]]

    @property
    def volumes(self) -> Sequence[NodeVolume]:
        """The volumes in the answers, ordered by name and node."""
        found = [volume_from(each, node) for node, answer in self.answers for each in answer.volumes.volumes]
        return sorted(found, key=lambda each: (each.name, each.node))


def volume_from(message: Volume, node: Node | None = None) -> NodeVolume:
    """Return a volume as the agent of `node` describes it."""
    return NodeVolume(
        message.name,
        node_name(node) if node else "",
        node.id if node else "",
        message.driver,
        dict(message.labels),
        dict(message.options),
        message.created_ns,
        message.mountpoint,
        message.bytes,
        tuple(each.task_name for each in message.users if not each.ended),
        tuple(each.task_name for each in message.users if each.ended),
        message.kept_because,
        fault=message.fault,
        trash_off=message.trash_off,
        awaited_by=tuple(each.task_name for each in message.users if each.waits),
        set_aside=tuple(
            SetAsideCopy(str(each.id), each.at_ns, each.cause, each.bytes) for each in message.set_aside
        ),
    )


async def ask_nodes(
    channel: Channel,
    nodes: Iterable[Node],
    question: NodeCallRequest,
    most_s: float = limits.volume_node_answer_s,
) -> NodeAnswers:
    """Send the request `question` to nodes through a manager, with the timeout `most_s`. `NotFound` is ignored."""
    asked = await all_nodes.ask_nodes(channel, sorted(nodes, key=node_name), question, most_s=most_s)
    return NodeAnswers(
        [(each.node, response) for each in asked for response in each.responses],
        [(each.node, each.error) for each in asked if each.error and not isinstance(each.error, NotFound)],
    )


async def find_volumes(
    channel: Channel,
    nodes: Iterable[Node],
    name: str = "",
    *,
    sizes: bool = False,
    most_s: float = limits.volume_node_answer_s,
) -> NodeAnswers:
    """Return the volumes of these nodes, or those with this name. `sizes` may take longer than the timeout `most_s`."""
    most_s += limits.volume_size_timeout_s if sizes else 0
    request = NodeCallRequest(list_volumes=ListVolumes(name=name, sizes=sizes))
    return await ask_nodes(channel, nodes, request, most_s)
