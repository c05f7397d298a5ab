"""Finds the advice that Covey's texts offer, and checks what they must not say.

The operator executes typed advice, but only such whose command is in a text that a person would have read.
"""

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from covey.derived.copy_advice import survivors
from covey.derived.known_copies import KnownCopies
from covey.derived.lost_data import recover_advice, unconfirmed_restores
from covey.derived.waits import why_waiting
from covey.model.objects import Advice, Service, Task, Volume
from covey.model.states import AdviceKind, VolumeFault, VolumeState
from covey.wording.advice import advice_command
from manager.store.view import BY_VOLUME, View
from tests.sim.checkers import InvariantViolation
from tests.sim.copies.storage import Copy

_NO_BACKUP = re.compile(
    r"(?:(\w+) \()?\bno (?:known |scheduled )?backup(?! has succeeded)"
)  # a node lists it after each service
UNLISTED = 1_000  # the rank of a backup that only the destination knows


class Hint(NamedTuple):
    """An advice about a volume, with what the list of copies says of the files that it brings back.

    `rank` is higher for a copy that is listed earlier, and 0 if the advice brings back none.
    """

    advice: Advice
    command: str
    rank: int = 0
    is_for_later: bool = False
    also_takes: tuple[str, ...] = ()

    def is_in(self, text: str) -> bool:
        return bool(
            re.search(rf"{re.escape(self.command)}(?![\w-]|[.:]\w| --| &&(?! covey service start))", text)
        )


def ranks_of(view: View, name: str) -> dict[str, int]:
    """Return the `Hint.rank` of each copy of a name, by its id."""
    return {each.id: UNLISTED - 1 - place for place, each in enumerate(KnownCopies(view).of_volume(name))}


def hints_about(view: View, name: str) -> list[Hint]:
    """List all advice that Covey has for the volumes of a name."""
    known, volumes = KnownCopies(view), view.find(Volume, BY_VOLUME, name)

    def hint(advice: Advice) -> Hint:
        return Hint(advice, advice_command(replace(advice, stop=()), known.node_names))

    copies = [*known.of_volume(name), *(copy for each in volumes for copy in survivors(known, each))]
    ranks = ranks_of(view, name)
    found = {
        e.advice: hint(e.advice)._replace(
            rank=ranks[e.id],
            is_for_later=bool(e.obstacle),
            also_takes=e.also_takes,
        )
        for e in sorted(copies, key=lambda each: (not each.obstacle, ranks[each.id]))
        if e.advice
    }
    others = (each for each in _other_advice(view, name) if each not in found)
    return [*found.values(), *map(hint, dict.fromkeys(others))]


def _other_advice(view: View, name: str) -> Iterator[Advice]:
    """Yield what brings back no listed copy: an empty start, a move, a forced recovery, unknown files or backups."""
    waits = filter(None, (why_waiting(view, each) for each in view.all(Task) if each.desired_state.wants_up))
    for advice in (each for wait in waits for each in wait.advice):
        if advice.kind is AdviceKind.MOVE and advice.volume == name:
            yield advice
    for service in view.all(Service):
        yield from (Advice(AdviceKind.START_EMPTY, service.name, slot) for slot in ("", "1", "2"))
        for volume in view.find(Volume, BY_VOLUME, name):
            yield Advice(AdviceKind.RECOVER, service.name, node_id=volume.home, force=True)
    for volume in (each for each in view.find(Volume, BY_VOLUME, name) if each.state is VolumeState.IN_DOUBT):
        yield Advice(AdviceKind.RECOVER, node_id=volume.home)  # only the destination knows all its backups
    for volume in view.find(Volume, BY_VOLUME, name):
        if volume.fault is VolumeFault.REPLACED and volume.state is not VolumeState.OLD:
            yield Advice(AdviceKind.USE, volume=name, node_id=volume.home)
        if restores := unconfirmed_restores(view, volume):
            yield from (*restores, recover_advice(view, volume))


def names_a_copy(text: str, hints: Sequence[Hint]) -> bool:
    """A plan words its advice for the state after its switches, so an entry of a trash counts by its id."""
    entries = (e.advice.source.split() for e in hints if e.advice.kind is AdviceKind.RESTORE_TRASH)
    is_named = any(f"--from {id}" in text for ids in entries for id in ids)
    return is_named or any(
        each.advice.kind is not AdviceKind.START_EMPTY and each.is_in(text) for each in hints
    )


def mentions(text: str, words: Sequence[str]) -> bool:
    return any(re.search(rf"\b{each}\b", text) for each in words)


def check_no_false_loss(text: str) -> None:
    """Check a problem of a volume that the operator has just recovered."""
    if "started without its data" in text and "--replace" in text:
        raise InvariantViolation(f"(d) a false alarm after a recovery: {text}")


def check_text(text: str, hints: Sequence[Hint], copies: Sequence[Copy], services: Sequence[str]) -> None:
    """Check a text about a volume that `services` wait for. `copies` can be reached, and have writes that it lacks."""
    denials = (each for each in _NO_BACKUP.finditer(text) if each[1] in (None, *services))
    offers_less = any(each.is_in(text) for each in hints) or any(denials)
    if copies and offers_less and not names_a_copy(text, hints):
        raise InvariantViolation(f"(b) a text does not name {copies[0]}: {text}")
