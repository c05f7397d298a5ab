"""Says how to get data back from its copies.

The texts may be stored in a task's status, so they have the moments of copies, not their ages.
"""

from collections.abc import Sequence

from covey.derived.copy_advice import best_ways, earlier_backup, newer_copies, older_files, survivors
from covey.derived.known_copies import BACKUP_KINDS, CopyKind, KnownCopies, KnownCopy
from covey.derived.lost_data import (
    backups_of,
    folder_dump,
    for_writer,
    is_member,
    recover_advice,
    unconfirmed_restores,
)
from covey.model.backups import moment_text
from covey.model.names import listed
from covey.model.objects import Advice, Volume
from covey.model.specs import ServiceSpec
from covey.model.states import AdviceKind

from .advice import advice_command

REPLACE_MEMBER = "replace the member with its program's tools"


def copy_name(copy: KnownCopy) -> str:
    """Name a copy by its place and its moment."""
    moment = moment_text(copy.at_ns) if copy.at_ns else "an unknown moment"
    if copy.before_ns and not copy.at_ns:
        moment += f" before {moment_text(copy.before_ns)}"
    if copy.kind in BACKUP_KINDS:
        name = f"the backup of {moment}"
    elif copy.kind == CopyKind.STANDBY:
        name = f"the standby on {copy.place}"
    elif copy.kind == CopyKind.TRASH:
        name = f"the copy of {moment} in the trash of node {copy.place}"
    else:
        name = (
            f"the {'possibly incomplete ' if copy.is_doubtful else ''}copy of {moment} on node {copy.place}"
        )
    return f"{name}, whose data was removed or replaced" if copy.is_removed else name


def way_back(known: KnownCopies, copy: KnownCopy) -> str:
    """Say how to go on with a copy."""
    verb = {CopyKind.STANDBY: "switch to", CopyKind.OLD: "use"}.get(CopyKind(copy.kind), "restore")
    text = f"{verb} {copy_name(copy)}"
    if copy.advice is not None:
        text += f" ({advice_command(copy.advice, known.node_names)})"
    if copy.obstacle:
        text += f" once it can be reached ({copy.obstacle})"
    if copy.also_takes:
        text += f", which also takes volume {listed(copy.also_takes)} from that node"
    return text


def ways_among(known: KnownCopies, copies: Sequence[KnownCopy]) -> str:
    """Say how to go on with the best of these copies; empty if there are none."""
    older = " if you prefer that older copy, which may have writes of its own"
    ways = best_ways(copies)
    return ", or ".join(
        way_back(known, each) + (older if any(e.stands_for(each) for e in ways) else "") for each in ways
    )


def ways_text(known: KnownCopies, volume: Volume) -> str:
    """Say how to get back the data of a volume that is lost or left behind; empty if there is no copy."""
    copies = survivors(known, volume)
    if (recovery := earlier_backup(known, volume, copies)) is None:
        return ways_among(known, copies) or unconfirmed_text(known, volume)
    others = ways_among(known, [each for each in copies if each.kind not in BACKUP_KINDS])
    backup = f"restore a backup, if one was made ({advice_command(recovery, known.node_names)})"
    return f"{others}, or {backup}" if others else backup


def unconfirmed_text(known: KnownCopies, volume: Volume) -> str:
    """Say how to restore a backup of which only the destination can know; empty if there can be none."""
    commands = [advice_command(e, known.node_names) for e in unconfirmed_restores(known.view, volume)]
    return f"restore a backup, if one was made ({', or '.join(commands)})" if commands else ""


def load_command(slot: str, backup_id: str, *, is_database: bool) -> str:
    """Return the command that loads a dump. It names the id, since an empty database may be dumped meanwhile."""
    return f"covey restore {slot} --from {backup_id}{'' if is_database else ' --command COMMAND'}"


def empty_folder_text(slot: str) -> str:
    """Say how a slot that has lost its folder gets a task that can load a dump."""
    return (
        "make an empty folder at that path on the other nodes, keep clients away, "
        f"run `covey service start --empty {slot}`"
    )


def folder_dump_text(known: KnownCopies, spec: ServiceSpec, slot: int, folder: Volume) -> str:
    """Say how a slot that has lost a folder goes on from its dump; empty if it has none."""
    if is_member(spec) or (dump := folder_dump(known.view, spec.name, slot, folder)) is None:
        return ""
    name = f"{spec.name}.{slot}"
    load = load_command(name, dump.good_id, is_database=not spec.backup_command)
    return f"restore the dump of {moment_text(dump.good_at_ns)}: {empty_folder_text(name)}, and then `{load}`"


def restore_text(known: KnownCopies, spec: ServiceSpec, slot: int, volume: Volume) -> str:
    """Say how a slot gets its data back if its volume is lost; empty if there is no other copy, and no backups."""
    if dump := folder_dump_text(known, spec, slot, volume):
        return dump
    others, backups = survivors(known, volume), backups_of(known.view, [volume])
    if is_member(spec) and all(each.kind != CopyKind.STANDBY for each in others):
        return shard_text(known, spec.name, slot, backups.at_ns) + REPLACE_MEMBER
    if others or not backups.series:
        return ways_among(known, others)
    command = advice_command(recover_advice(known.view, volume, spec.name), known.node_names)
    return f"restore a backup, if one was made ({command})"


def shard_text(known: KnownCopies, service: str, slot: int, backup_at_ns: int) -> str:
    """Begin the advice for a member that has a backup. Covey cannot tell whether the others have its data."""
    if not backup_at_ns:
        return ""
    command = advice_command(Advice(AdviceKind.RESTORE_BACKUP, service, str(slot)), known.node_names)
    return (
        f"restore the backup of {moment_text(backup_at_ns)} only if no other replica has its data ({command}); "
        "otherwise "
    )


def newer_warnings(known: KnownCopies, others: Sequence[KnownCopy], taken: str, copy: KnownCopy) -> list[str]:
    """Name the copies that may be newer than the `copy` that a recovery has `taken`, but are not better."""
    return [
        f"volume {each.volume} has a copy that {'is' if each.at_ns or each.mark else 'may be'} newer than {taken}"
        f"{', but may be inconsistent' if each.is_doubtful else ''}; to go on with that instead, first "
        f"{way_back(known, each)}. After the recovery, `covey volume inspect {each.volume}` has the command"
        for each in newer_copies(others, copy)
    ]


def gone_back_words(known: KnownCopies, volume: Volume) -> tuple[str, str]:
    """Say that a volume has gone back in time, and how to go on with either copy."""
    names = known.node_names
    cause = (
        f"volume {volume.name} on node {names.shown(volume.home)} has older files than before, as after the return of "
        "an old disk; it gets no task, new standby or backup until you choose a copy"
    )
    advice = Advice(AdviceKind.USE, volume=volume.name, node_id=volume.home)
    use = advice_command(for_writer(known.view, advice, volume), names)
    stay = f"keep its present files ({use})"
    if not (newer := ways_text(known, volume)):
        return cause, f"no better copy is known; mount the right disk if you have it, or {stay}"
    unknown = "Their moment is unknown, so they may be newer than an early copy. "
    return cause, (
        f"{newer}, or {stay}. {'' if older_files(known, volume) else unknown}The files that you do not choose go to "
        "the trash"
    )
