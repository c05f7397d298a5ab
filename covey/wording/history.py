"""Formats the revisions of a service: when it was changed, by whom, and what. Pure."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from covey.client.views import ServiceDetail
from covey.model.difference import FieldChange, changes
from covey.model.objects import Revision
from covey.model.services.autoscaling import scaling_text
from covey.model.updates.history import rollback_target

from .hidden_values import without_values
from .plan import changes_text
from .text import ago, date, table

FORCE = "force"  # a counter that only makes two revisions different
_AUTOSCALER = "autoscaler"
_HEADERS = ("REVISION", "WHEN", "WHO", "WHAT")


@dataclass(frozen=True, slots=True)
class HistoryEntry:
    """One revision. `mark` is `current`, or `previous` for the one that a rollback would restore."""

    revision: Revision
    mark: str
    changed: tuple[FieldChange, ...]
    previous_unknown: bool
    """What it changed cannot be lines, because the one before it is no longer kept."""


def entries(
    detail: ServiceDetail,
    revisions: Sequence[Revision],
    networks: Mapping[str, str],
    *,
    shows_values: bool = False,
) -> list[HistoryEntry]:
    """Return the history, newest first. `networks` maps ids to names. Values of variables are hidden unless asked for."""
    ordered = sorted(revisions, key=lambda revision: revision.number)
    by_number = {revision.number: revision for revision in ordered}
    current = next((r for r in ordered if r.id == detail.service.revision_id), None)
    back = rollback_target(detail.service, ordered)
    found = []
    for revision in reversed(ordered):
        before = by_number.get(revision.number - 1)
        mark = "current" if revision is current else "previous" if revision is back else ""
        mark = mark or (
            "not promoted" if revision.unpromoted else "not rolled out" if revision.abandoned else ""
        )
        changed = changes(before.spec, revision.spec, networks) if before is not None else []
        found.append(HistoryEntry(revision, mark, tuple(changed), before is None and revision.number > 1))
    if shows_values:
        return found
    return [replace(entry, changed=without_values(entry.changed)) for entry in found]


def history_table(found: Sequence[HistoryEntry], now_ns: int) -> str:
    """Format the history as a table. A revision has one line per changed field."""
    rows = list[tuple[str, str, str, str]]()
    for entry in found:
        revision = entry.revision
        first, *more = what_changed(entry)
        when = ago(revision.meta.created_at_ns, now_ns)
        number = f"{revision.number} {entry.mark}".rstrip()
        rows += [
            ("", ago(each.at_ns, now_ns), _AUTOSCALER, scaling_text(each))
            for each in reversed(revision.scalings)
        ]
        rows.append((number, when, revision.author or "unknown", first))
        rows += [("", "", "", line) for line in more]
    return table(_HEADERS, rows)


def what_changed(entry: HistoryEntry) -> list[str]:
    """Say in lines what a revision changed."""
    remarks, fields = changes_of(entry)
    return [*remarks, *changes_text(fields)]


def changes_of(entry: HistoryEntry) -> tuple[list[str], list[FieldChange]]:
    """Return what a revision changed: remarks, and the fields that differ."""
    revision = entry.revision
    lines = [f"restores {revision.restores}"] if revision.restores else []
    if revision.number == 1:
        return [f"created: {revision.spec.task.container.image}"], []
    if entry.previous_unknown:
        return [*lines, "(the revision before this one is no longer kept)"], []
    visible = [change for change in entry.changed if change.path != FORCE]
    if len(visible) < len(entry.changed) and not revision.restores:
        what = "a run was requested" if revision.spec.schedule else "all tasks replaced"
        lines.append(f"{what} (restart, or update --force)")
    return (lines if lines or visible else ["(no visible changes)"]), visible


def history_json(found: Sequence[HistoryEntry]) -> list[dict[str, object]]:
    """Return the history for JSON, newest first."""
    return [
        {
            "revision": entry.revision.number,
            "id": entry.revision.id,
            "mark": entry.mark,
            "created_at": date(entry.revision.meta.created_at_ns),
            "author": entry.revision.author,
            "restores": entry.revision.restores,
            "deploy": entry.revision.deploy,
            "changes": list(entry.changed),
            "scalings": [
                {"at": date(each.at_ns), "before": each.before, "after": each.after, "reason": each.reason}
                for each in entry.revision.scalings
            ],
        }
        for entry in found
    ]
