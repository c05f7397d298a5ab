"""Finds the anonymous volumes in the directory of a task's container, and describes them for the trash."""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import msgspec

from agent.runtime.oci.bundle import Bundle
from covey.trash.entries import TrashKind, TrashNote
from covey.trash.folders import future_id, names_in

from .container_facts import last_active_ns, read_notes, read_specification


def anonymous_volumes(bundle: Bundle, cause: str = "task-removed") -> Iterator[tuple[Path, TrashNote]]:
    """Yield the directories of a container's own volumes that have files, each with its note. It blocks."""
    folder = bundle.directory / "volumes"
    for volume in (folder / each for each in names_in(folder) if each.isdigit()):
        if names_in(volume / "data"):
            service, targets = read_notes(bundle).service or bundle.id, dict[str, str]()
            with suppress(FileNotFoundError, msgspec.DecodeError):  # after a power loss
                targets = {each.source: each.destination for each in read_specification(bundle).mounts}
            name = f"{service}:{targets.get(str(volume / 'data'), volume.name)}"
            id, ended_ns = future_id(volume / "data"), last_active_ns(bundle)
            note = TrashNote(
                TrashKind.ANONYMOUS, name, cause, service, id=id, task_id=bundle.id, ended_ns=ended_ns
            )
            yield volume, note


def ended_volumes(containers: Path, container_id: str) -> Iterator[tuple[Path, TrashNote]]:
    """Do `anonymous_volumes` for a container that has ended, and is still there."""
    return anonymous_volumes(Bundle(containers / container_id), "task-ended")
