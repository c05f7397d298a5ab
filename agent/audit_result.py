"""What one part of the node found in an audit."""

from collections.abc import Iterable
from dataclasses import dataclass

from covey.model.diagnosis.audit import Finding


@dataclass(frozen=True, slots=True)
class AuditResult:
    """`compared` is the number of things checked.

    `remarks` say what could not be checked, and `notes` say what is no problem but worth knowing.
    """

    compared: int = 0
    findings: tuple[Finding, ...] = ()
    remarks: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()


def merge_results(results: Iterable[AuditResult]) -> AuditResult:
    """The results of several parts as one."""
    parts = tuple(results)
    return AuditResult(
        sum(each.compared for each in parts),
        tuple(finding for each in parts for finding in each.findings),
        tuple(remark for each in parts for remark in each.remarks),
        tuple(note for each in parts for note in each.notes),
    )
