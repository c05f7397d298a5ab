"""The one place that words an `Advice`: as a command, and as a phrase for a hint.

| kind | has |
|---|---|
| `START_NODE`, `ACTIVATE_NODE` | `node_id` |
| `MOVE`, `USE` | `volume`, the `node_id` that it is to be on, and as `source` the node that it leaves, if needed |
| `RECOVER` | `service`, or else `node_id` |
| `RESTORE_BACKUP` | as `source` the name of a backup or series, or else `service` and `slot`; `node_id` if it matters |
| `RESTORE_ARCHIVE`, `REVERT`, `REMOVE` | `volume`, `node_id` |
| `RESTORE_TRASH` | `node_id`, and as `source` the id of the entry |
| `START_EMPTY`, `DECLARE_SEPARATE` | `service` |
| `STORED_COMMAND` | as `source` a command that an earlier release has stored |

Without a `node_id`, the command has the placeholder NODE.
"""

from collections.abc import Iterable

from covey.model.node_names import NodeNames
from covey.model.objects import Advice
from covey.model.states import AdviceKind

_WORDS = {
    AdviceKind.START_NODE: ("start node {shown} again, which loses nothing", ""),
    AdviceKind.ACTIVATE_NODE: ("activate node {shown}", "covey node update --availability active {node}"),
    AdviceKind.MOVE: ("move the volume", "covey volume move {volume} --to {node}{from_node}"),
    AdviceKind.USE: ("use the files on node {shown}", "covey volume use {volume} --node {node}{from_node}"),
    AdviceKind.RECOVER: ("recover it from its standby or backups", "covey {recovered}"),
    AdviceKind.RESTORE_BACKUP: ("restore a backup", "covey backup restore {backup}{on_node}"),
    AdviceKind.RESTORE_ARCHIVE: ("restore an archive", "covey volume restore --node {node} {volume} FILE"),
    AdviceKind.RESTORE_TRASH: ("restore it from the trash", "covey trash restore --node {node} {source}"),
    AdviceKind.REVERT: ("bring back the earlier files", "covey volume revert --node {node} {volume}"),
    AdviceKind.START_EMPTY: ("start empty", "covey service start --empty {service}"),
    AdviceKind.REMOVE: ("remove the copy on node {shown}", "covey volume rm --node {node} {volume}"),
    AdviceKind.DECLARE_SEPARATE: (
        "let each replica have files of its own",
        "covey service update --volume-sharing separate {service}",
    ),
    AdviceKind.STORED_COMMAND: ("run", "{source}"),
}


def advice_command(advice: Advice, names: NodeNames) -> str:
    """Return the command that follows an advice; empty if Covey has none for it."""
    return _WORDS[advice.kind][1].format_map(_words(advice, names))


def advice_text(advice: Advice, names: NodeNames) -> str:
    """Say what to do, with the command in parentheses."""
    phrase, command = _WORDS[advice.kind][0].format_map(_words(advice, names)), advice_command(advice, names)
    return f"{phrase} ({command})" if command else phrase


def hint_text(choices: Iterable[Advice], names: NodeNames) -> str:
    """List what a person can choose from, in this order."""
    return ", or ".join(advice_text(each, names) for each in choices)


def _words(advice: Advice, names: NodeNames) -> dict[str, str]:
    node = names.typed(advice.node_id) if advice.node_id else "NODE"
    return {
        "service": advice.service,
        "volume": advice.volume,
        "source": advice.source,
        "node": node,
        "shown": names.shown(advice.node_id),
        "on_node": f" --node {node}" if advice.node_id else "",
        "from_node": f" --from {names.typed(advice.source)}" if advice.source else "",
        "recovered": f"service recover {advice.service}" if advice.service else f"node recover {node}",
        "backup": advice.source or ".".join(filter(None, (advice.service, advice.slot))),
    }
