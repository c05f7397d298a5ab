"""Formats an audit: a table for each kind of problem, and a summary."""

from collections.abc import Iterator, Sequence

from covey.client.views import AuditedNode, ClusterAudit
from covey.model.diagnosis.audit import AuditReport, Finding
from covey.model.quantity import counted, size_text
from covey.wording.text import table

_MANAGERS = "managers"
FindingRow = tuple[str, Finding]


def audit_text(audit: ClusterAudit, *, repair: bool) -> str:
    """Describe an audit: the problems by kind, then nodes that did not respond, then a summary."""
    rows = list(_rows(audit))
    parts = []
    for kind in sorted({finding.kind for _, finding in rows}, key=str.casefold):
        of_kind = [row for row in rows if row[1].kind == kind]
        parts.append(f"{kind} ({_number(of_kind, repair)})\n{_table(of_kind, repair)}")
    lines = [
        *_omitted(audit),
        *(f"No response: {_name(each)}: {each.unanswered}" for each in audit.nodes if each.unanswered),
        *(f"Warning from {name}: {remark}" for name, report in _reports(audit) for remark in report.remarks),
        *(f"Note from {name}: {note}" for name, report in _reports(audit) for note in report.notes),
    ]
    if audit.managers is None and not audit.local:
        lines.append("No response: the managers did not report in time; try again")
    lines += [_unused(audit), _sum(audit, rows, repair)]
    return "\n\n".join([*parts, "\n".join(line for line in lines if line)])


def is_clean(audit: ClusterAudit) -> bool:
    """Return whether no problems are left."""
    return not any(report.counts for _, report in _reports(audit))


def is_complete(audit: ClusterAudit) -> bool:
    """Return whether all nodes and managers were checked completely."""
    silent = any(each.unanswered for each in audit.nodes) or (audit.managers is None and not audit.local)
    return not silent and not any(report.remarks for _, report in _reports(audit))


def _reports(audit: ClusterAudit) -> Iterator[tuple[str, AuditReport]]:
    for node in audit.nodes:
        if not node.unanswered:
            yield _name(node), node.report
    if audit.managers is not None:
        yield _MANAGERS, audit.managers


def _rows(audit: ClusterAudit) -> Iterator[FindingRow]:
    for name, report in _reports(audit):
        for finding in report.findings:
            yield name, finding


def _name(node: AuditedNode) -> str:
    return node.hostname or node.node_id


def _number(rows: Sequence[FindingRow], repair: bool) -> str:
    mended = sum(finding.repaired for _, finding in rows)
    return f"{len(rows)}, {mended} of them repaired" if repair else str(len(rows))


def _table(rows: Sequence[FindingRow], repair: bool) -> str:
    headers = ("NODE", "WHERE", "WHAT", *(("NOW",) if repair else ()))
    return table(
        headers,
        [
            (name, each.place, each.words, *(("repaired" if each.repaired else "remains",) if repair else ()))
            for name, each in rows
        ],
    )


def _omitted(audit: ClusterAudit) -> Iterator[str]:
    for name, report in _reports(audit):
        if report.omitted:
            kinds = ", ".join(f"{each.number} {each.kind}" for each in report.counts)
            yield f"{name} has {report.omitted} more that are not listed; in total: {kinds or 'none'}"


def _unused(audit: ClusterAudit) -> str:
    images = sum(report.unused_images for _, report in _reports(audit))
    size = sum(report.unused_image_bytes for _, report in _reports(audit))
    if not images and not size:
        return ""
    return f"Unused images: {images} ({size_text(size)})"


def _sum(audit: ClusterAudit, rows: Sequence[FindingRow], repair: bool) -> str:
    answered = sum(not node.unanswered for node in audit.nodes)
    compared = sum(report.compared for _, report in _reports(audit))
    where = f"{counted(answered, 'node')} ({compared} items checked)"
    number = sum(each.number for _, report in _reports(audit) for each in report.counts)
    mended = sum(finding.repaired for _, finding in rows)
    if repair and mended:
        return f"{mended} repaired, {counted(number, 'problem')} left on {where}"
    return f"{counted(number, 'problem')} on {where}" if number else f"No problems on {where}"
