"""The one place that words an `Advice`: as a command, and as a phrase for a hint.

| kind | has |
|---|---|
| `START_NODE`, `ACTIVATE_NODE` | `node_id` |
| `MOVE`, `USE` | `volume`, the `node_id` that it is to be on, and as `source` the node that it leaves, if needed |
| `RECOVER` | `node_id`, or `service` and, if that is removed, `volume`; with `force`, it replaces later writes |
| `RESTORE_BACKUP` | as `source` the name of a backup or series, or else `service` and `slot`; maybe `node_id`, `force` |
| `RESTORE_ARCHIVE` | `volume`, `node_id`, and as `source` the node whose copy is the archive, if there is one |
| `REVERT`, `REMOVE` | `volume`, `node_id` |
| `RESTORE_TRASH` | as `source` the ids of entries, else `volume`; `node_id`; maybe the `to_node_id` where it goes on |
| `START_EMPTY`, `DECLARE_SEPARATE` | `service`; the first may have a `slot` |
| `STORED_COMMAND` | as `source` a command that an earlier release has stored |

With a `service` and maybe its `slot`, the kinds that bring back a copy are one `covey restore`, which gets the `options`.
The other commands are for volumes without a service.

Without a `node_id`, the command has the placeholder NODE. The services `stop` are stopped meanwhile.
"""

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from covey.model.node_names import NodeNames
from covey.model.objects import Advice
from covey.model.service_restores import BACKUP, STANDBY
from covey.model.states import AdviceKind

_WORDS = {
    AdviceKind.START_NODE: ("start node {shown} again, which loses nothing", ""),
    AdviceKind.ACTIVATE_NODE: ("activate node {shown}", "covey node update --availability active {node}"),
    AdviceKind.MOVE: ("move the volume", "covey volume move {volume} --to {node}{from_node}"),
    AdviceKind.USE: ("use the files on node {shown}", "covey volume use {volume} --node {node}{from_node}"),
    AdviceKind.RECOVER: ("recover it from its standby or backups", "covey {recovered}"),
    AdviceKind.RESTORE_BACKUP: ("restore a backup", "covey backup restore {force}{backup}{on_node}"),
    AdviceKind.RESTORE_ARCHIVE: (
        "restore an archive",
        "{pipe}covey volume restore --node {node} {volume}{file}",
    ),
    AdviceKind.RESTORE_TRASH: ("restore it from the trash", "covey trash restore {entries}"),
    AdviceKind.REVERT: ("bring back the earlier files", "covey volume revert --node {node} {volume}"),
    AdviceKind.START_EMPTY: ("start empty", "covey service start --empty {slot}"),
    AdviceKind.REMOVE: ("remove the copy on node {shown}", "covey volume rm --node {node} {volume}"),
    AdviceKind.DECLARE_SEPARATE: (
        "let each replica have files of its own",
        "covey service update --volume-sharing separate {service}",
    ),
    AdviceKind.STORED_COMMAND: ("run", "{source}"),
}


def advice_command(advice: Advice, names: NodeNames) -> str:
    """Return the command that follows an advice; empty if Covey has none for it."""
    if advice.service and (copies := _copies(advice, names)):
        where = (
            names.typed(advice.node_id) if advice.kind is AdviceKind.RESTORE_BACKUP and advice.node_id else ""
        )
        words = (*(f"--from {each}" for each in copies), where and f"--node {where}", advice.options)
        return " ".join(filter(None, ("covey restore", _words(advice, names)["slot"], *words)))
    command = " && ".join(_WORDS[e.kind][1].format_map(_words(e, names)) for e in advice_steps(advice))
    if services := " ".join(advice.stop):
        is_backup = advice.kind is AdviceKind.RESTORE_BACKUP  # one that cannot be read must stop nothing
        read = f"covey backup ls {advice.source.partition(':')[0] or advice.service} && " if is_backup else ""
        return f"{read}covey service stop {services} && {command} && covey service start {services}"
    return command


def _copies(advice: Advice, names: NodeNames) -> list[str]:
    """Return what `covey restore --from` takes for an advice; nothing if that brings back no copy."""
    match advice.kind:
        case AdviceKind.USE if advice.node_id:
            return [names.typed(advice.node_id)]
        case AdviceKind.RESTORE_ARCHIVE if advice.source:
            return [names.typed(advice.source)]
        case AdviceKind.RESTORE_BACKUP:
            return advice.source.split() or [BACKUP]
        case AdviceKind.RESTORE_TRASH | AdviceKind.REVERT:
            return advice.source.split() or [STANDBY]
        case _:
            return []


def undo_command(entries: Sequence[Advice], names: NodeNames) -> str:
    """Return the command that brings back the files which a restore has set aside, and lets their service go on."""
    if all(each.service for each in entries):
        return advice_command(replace(entries[0], source=" ".join(each.source for each in entries)), names)
    return " && ".join(advice_command(each, names) for each in entries)


def advice_steps(advice: Advice) -> list[Advice]:
    """Split an advice into its commands. Restored files have to be chosen, or copied to another node."""
    if not advice.to_node_id:
        return [advice]
    then = Advice(AdviceKind.USE, volume=advice.volume, node_id=advice.to_node_id)
    if advice.to_node_id != advice.node_id:
        then = replace(then, kind=AdviceKind.RESTORE_ARCHIVE, source=advice.node_id)
    return [advice, then]


def advice_text(advice: Advice, names: NodeNames) -> str:
    """Say what to do, with the command in parentheses."""
    phrase, command = _WORDS[advice.kind][0].format_map(_words(advice, names)), advice_command(advice, names)
    return f"{phrase} ({command})" if command else phrase


def hint_text(choices: Iterable[Advice], names: NodeNames) -> str:
    """List what a person can choose from, in this order."""
    return ", or ".join(advice_text(each, names) for each in choices)


def _words(advice: Advice, names: NodeNames) -> dict[str, str]:
    node, source = names.typed(advice.node_id) if advice.node_id else "NODE", names.typed(advice.source)
    slot = ".".join(filter(None, (advice.service, advice.slot)))
    of_service = f"service recover {advice.service}" if advice.volume else f"restore {slot}"
    recovered = of_service if advice.service else f"node recover {node}"
    return {
        "service": advice.service,
        "slot": slot,
        "volume": advice.volume,
        "source": advice.source,
        "node": node,
        "shown": names.shown(advice.node_id),
        "force": "--force " if advice.force else "",
        "on_node": f" --node {node}" if advice.node_id else "",
        "from_node": f" --from {source}" if source else "",
        "pipe": f"covey volume backup --node {source} {advice.volume} | " if source else "",
        "file": "" if source else " FILE",
        "entries": advice.source or f"--node {node} {advice.volume}",
        "recovered": f"node recover --replace {advice.service} {node}" if advice.force else recovered,
        "backup": advice.source or slot,
    }
