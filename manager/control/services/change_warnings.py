"""Collects the warnings about new specs of services, for updates, deploys and rollbacks alike. Pure.

A harmless matter is named by the change that begins it. A risk to data or security may be named by each change.
"""

from collections.abc import Iterator, Sequence
from enum import Enum, auto
from typing import NamedTuple

from covey.model.specs import ServiceSpec
from covey.parse.labelled_options import misspelled_labels
from covey.validation.validate import doubts_about
from manager.control.files.references import variable_warnings
from manager.store.view import View

from .access_notes import access_warnings
from .backup_notes import backup_warnings
from .image_volumes import used_volumes
from .notes import dependency_warnings, paused_warnings, port_warnings
from .route_notes import route_warnings
from .sidecars import sidecar_warnings
from .standby_notes import standby_warnings
from .volume_notes import volume_warnings


class SpecOrigin(Enum):
    """Where new specs come from."""

    UPDATE = auto()
    DEPLOY = auto()
    """From stack files. Their reader warns of what a spec shows by itself, since it knows the place."""
    ROLLBACK = auto()


class SpecChange(NamedTuple):
    """A service gets a new spec. `image_volumes` are those that its image declares; `force` replaces all tasks."""

    spec: ServiceSpec
    before: ServiceSpec | None
    image_volumes: Sequence[str] = ()
    force: bool = False

    @property
    def own_before(self) -> ServiceSpec | None:
        """What it had itself. A one-off task is only like the service `before`."""
        return self.before if self.spec.one_off is None else None


def change_warnings(
    view: View, origin: SpecOrigin, changes: Sequence[SpecChange], removed: Sequence[ServiceSpec] = ()
) -> list[str]:
    """Return the warnings for services that change, or are `removed`, together. `view` may be from either side."""
    warnings = [text for each in changes for text in _of_service(view, origin, each)]
    before = [*(had for each in changes if (had := each.own_before)), *removed]
    after = [each.spec for each in changes]
    warnings += route_warnings(view, before, after, is_rollback=origin is SpecOrigin.ROLLBACK)
    return list(dict.fromkeys(warnings))


def rollback_warnings(
    view: View, restored: Sequence[ServiceSpec], before: Sequence[ServiceSpec]
) -> list[str]:
    """Return the warnings for rolling back services together. Both lists have them in the same order."""
    changes = [SpecChange(spec, had) for spec, had in zip(restored, before, strict=True)]
    return change_warnings(view, SpecOrigin.ROLLBACK, changes)


def _of_service(view: View, origin: SpecOrigin, change: SpecChange) -> Iterator[str]:
    spec, before, own, is_rollback = (
        change.spec,
        change.before,
        change.own_before,
        origin is SpecOrigin.ROLLBACK,
    )
    if spec.depends_on != (() if before is None else before.depends_on):
        yield from dependency_warnings(view, spec)
    if own is not None and not is_rollback:
        yield from paused_warnings(view, spec, own, force=change.force)
    yield from variable_warnings(view, spec, before)
    yield from sidecar_warnings(view, spec, before)
    if origin is not SpecOrigin.DEPLOY:
        yield from _of_spec_alone(change)
    yield from backup_warnings(view, spec, own, used_volumes(spec, change.image_volumes))
    yield from standby_warnings(view, spec, own)
    yield from volume_warnings(view, spec, before, force=change.force, is_rollback=is_rollback)
    yield from access_warnings(view, spec, own)
    if before is None and spec.one_off is None:
        yield from port_warnings(view, spec)


def _of_spec_alone(change: SpecChange) -> Iterator[str]:
    spec, before = change.spec, change.before
    known_doubts = [] if before is None else doubts_about(before)
    yield from (": ".join(each) for each in doubts_about(spec) if each not in known_doubts)
    new_labels = (label for label in spec.labels if before is None or label not in before.labels)
    for label, meant in misspelled_labels(new_labels):
        yield f"label {label} has no effect; did you mean {meant}?"
