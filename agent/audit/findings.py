"""Compares tasks with containers, and builds the report of an audit."""

from collections.abc import Iterable, Sequence

from agent.audit_result import AuditResult
from agent.runtime.runtime import ObservedContainer
from covey import limits
from covey.model.diagnosis.audit import AuditReport, Finding, counts

from .known_tasks import KnownTasks


def compare_containers(known: KnownTasks, observed: Iterable[ObservedContainer]) -> AuditResult:
    """Compare the tasks that have containers with the containers there are."""
    containers = {each.id for each in observed}
    orphans = sorted(containers - known.tasks)
    missing = sorted(known.with_container - containers - known.in_progress)
    return AuditResult(
        len(containers | known.with_container),
        (
            *(Finding("container", each, "belongs to no task of this node") for each in orphans),
            *(Finding("container", each, "is missing, but its task still needs it") for each in missing),
        ),
    )


def confirmed(first: AuditResult, second: AuditResult) -> AuditResult:
    """What both audits found. Anything else was only being changed."""
    found_before = {_identity(each) for each in first.findings}
    return AuditResult(
        second.compared,
        tuple(dict.fromkeys(each for each in second.findings if _identity(each) in found_before)),
        tuple(dict.fromkeys(second.remarks)),
        tuple(dict.fromkeys(second.notes)),
    )


def build_report(
    before: AuditResult, after: AuditResult, known: KnownTasks, unused: tuple[int, int], now_ns: int
) -> AuditReport:
    """Build the report. `before` and `after` a repair; they are the same if there was none.

    `unused` is the number of unused images and their size in bytes.
    """
    remaining = dict.fromkeys(after.findings)
    remaining_ids = {_identity(each) for each in remaining}
    repaired = [each for each in before.findings if _identity(each) not in remaining_ids]
    findings = [
        *(Finding(each.kind, each.place, each.words, repaired=True) for each in repaired),
        *remaining,
    ]
    listed = _bounded(findings)
    return AuditReport(
        at_ns=now_ns,
        compared=after.compared,
        findings=listed,
        counts=counts(remaining),
        omitted=len(findings) - len(listed),
        unused_images=unused[0],
        unused_image_bytes=unused[1],
        remarks=tuple(_short(each) for each in after.remarks[: limits.audit_remarks_max]),
        task_ids=tuple(sorted(known.assigned))[: limits.audit_tasks_max],
        omitted_tasks=max(0, len(known.assigned) - limits.audit_tasks_max),
        notes=tuple(_short(each) for each in after.notes[: limits.audit_remarks_max]),
    )


def _identity(finding: Finding) -> tuple[str, str, str]:
    """What makes two findings the same. The words about a cgroup name its processes, which may change."""
    return finding.kind, finding.place, "" if finding.kind == "cgroup" else finding.words


def _bounded(findings: Sequence[Finding]) -> tuple[Finding, ...]:
    return tuple(
        Finding(each.kind, _short(each.place), _short(each.words), each.repaired)
        for each in findings[: limits.audit_findings_max]
    )


def _short(text: str) -> str:
    most = limits.audit_finding_chars_max
    return text if len(text) <= most else text[: most - 1] + "…"
