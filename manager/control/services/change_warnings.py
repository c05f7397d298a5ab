"""Collects the warnings about a new spec of a service, for updates and rollbacks alike. Pure."""

from collections.abc import Iterable, Sequence

from covey.model.specs import ServiceSpec
from covey.parse.labelled_options import misspelled_labels
from covey.validation.validate import doubts_about
from manager.control.files.references import variable_warnings
from manager.store.view import View

from .access_notes import access_warnings, misplaced_label_warnings
from .backup_notes import backup_label_warnings, backup_warnings
from .notes import dependency_warnings
from .route_notes import route_warnings
from .sidecars import joining_warnings, sidecar_warnings
from .standby_notes import standby_warnings
from .volume_notes import volume_warnings


def update_warnings(
    view: View,
    spec: ServiceSpec,
    before: ServiceSpec | None,
    image_volumes: Iterable[str],
    *,
    force: bool = False,
) -> list[str]:
    """Return the warnings for creating or updating one service. `image_volumes` are those that its image declares."""
    own = before if spec.one_off is None else None  # a one-off task is only like that service
    return [
        *_spec_warnings(view, spec, before, image_volumes),
        *volume_warnings(view, spec, before, force=force),
        *joining_warnings(spec, own),
        *route_warnings(view, [own] if own else [], [spec]),
        *access_warnings(view, spec, own),
    ]


def rollback_warnings(
    view: View, restored: Sequence[ServiceSpec], before: Sequence[ServiceSpec]
) -> list[str]:
    """Return the warnings for rolling back services together. Both lists have them in the same order."""
    warnings = list[str]()
    for spec, had in zip(restored, before, strict=True):
        warnings += access_warnings(view, spec, had, is_rollback=True) + _spec_warnings(view, spec, had, ())
        warnings += volume_warnings(view, spec, had, is_rollback=True)
    return list(dict.fromkeys([*warnings, *route_warnings(view, before, restored, is_rollback=True)]))


def _spec_warnings(
    view: View, spec: ServiceSpec, before: ServiceSpec | None, image_volumes: Iterable[str]
) -> list[str]:
    own = before if spec.one_off is None else None
    warnings = list[str]()
    if spec.depends_on != (() if before is None else before.depends_on):
        warnings += dependency_warnings(view, spec)
    warnings += variable_warnings(view, spec, before) + sidecar_warnings(view, spec, before)
    known_doubts = [] if before is None else doubts_about(before)
    warnings += [": ".join(each) for each in doubts_about(spec) if each not in known_doubts]
    warnings += backup_warnings(view, spec, own, image_volumes) + backup_label_warnings(spec, own)
    warnings += standby_warnings(view, spec, own)
    new_labels = (label for label in spec.labels if before is None or label not in before.labels)
    warnings += [
        f"label {label} has no effect; did you mean {meant}?"
        for label, meant in misspelled_labels(new_labels)
    ]
    return warnings + misplaced_label_warnings(spec, own)
