"""The list of a cluster's problems."""

from collections.abc import Iterable, Mapping
from itertools import groupby

from msgspec.structs import replace

from covey import limits
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity

from . import (
    backups,
    copies,
    encryption,
    managers,
    nodes,
    notifications,
    old_hosts,
    pause,
    routes,
    service_data,
    services,
    standbys,
    stored_data,
    unattached,
    unsaved_volumes,
)
from .facts import Finder, ProblemFacts
from .releases import with_stack_remedies

ADVICE_FINDERS: tuple[Finder, ...] = (
    managers.of_managers,
    nodes.lost_log,
    nodes.clones,
    old_hosts.refused_nodes,
    nodes.mass_silence,
    nodes.conditions,
    stored_data.images_without_copies,
    stored_data.volumes_in_doubt,
)
"""Those whose problems are also the sentences of `ClusterStatus.advice`, and the warnings of `docker info`."""

FINDERS: tuple[Finder, ...] = (
    *ADVICE_FINDERS,
    managers.expiring_root,
    pause.after_restore,
    notifications.failing_deliveries,
    notifications.managers_without_apprise,
    nodes.down,
    nodes.invalid_certificates,
    encryption.plain_networks,
    encryption.unprotected_nodes,
    nodes.reboots,
    nodes.audits,
    services.of_services,
    service_data.left_data,
    copies.gone_back,
    copies.diverged_copies,
    copies.pins_on_full_disks,
    unattached.unattached_data,
    service_data.split_files,
    routes.failing,
    routes.long_maintenance,
    routes.certificates,
    routes.address_records,
    routes.blocked_networks,
    backups.of_series,
    backups.findings,
    stored_data.vanished_volumes,
    backups.without_series,
    backups.unloaded_dumps,
    unsaved_volumes.without_decision,
    standbys.of_standbys,
    standbys.small_disks,
)

_SEVERITIES: Mapping[str, int] = {each: rank for rank, each in enumerate(ProblemSeverity)}
_KINDS: Mapping[str, int] = {each: rank for rank, each in enumerate(ProblemKind)}
_MORE: Mapping[str, str] = {
    ProblemKind.NODE_CONDITION: "nodes have {} more conditions; `covey system audit` lists them",
    ProblemKind.IMAGE_COPIES: "{} more images have too few copies; `covey image ls` lists them",
    ProblemKind.VOLUME_IN_DOUBT: "{} more volumes may be out of date; `covey volume ls` lists them",
}


def find_problems(facts: ProblemFacts, finders: Iterable[Finder] = FINDERS) -> list[ClusterProblem]:
    """List what is wrong, the worst first. Consequences come after all else, and a cause is as severe as they are."""
    found = {problem.key: problem for finder in finders for problem in finder(facts)}
    for problem in [each for each in found.values() if each.caused_by]:
        cause = _first_cause(problem, found)
        found[problem.key] = replace(found[problem.key], caused_by=cause.key if cause else "")
        if cause and _SEVERITIES[problem.severity] < _SEVERITIES[cause.severity]:
            found[cause.key] = replace(cause, severity=problem.severity)
    ordered = sorted(
        found.values(),
        key=lambda each: (
            bool(each.caused_by),
            _SEVERITIES[each.severity],
            _KINDS[each.kind],
            each.title,
            each.key,
        ),
    )
    return list(with_stack_remedies(facts, ordered))


def _first_cause(problem: ClusterProblem, found: Mapping[str, ClusterProblem]) -> ClusterProblem | None:
    """Follow `caused_by` as far as it names problems that are there. Nodes can report conditions that form a cycle."""
    first, seen = None, {problem.key}
    while (cause := found.get((first or problem).caused_by)) and cause.key not in seen:
        first = cause
        seen.add(cause.key)
    return first


def advice_texts(facts: ProblemFacts) -> list[str]:
    """Return the sentences of `ClusterStatus.advice`. Of kinds that can have many, only the first few."""
    texts = list[str]()
    for kind, group in groupby(
        (each for finder in ADVICE_FINDERS for each in finder(facts)), lambda p: p.kind
    ):
        own = [each.text for each in group]
        if kind in _MORE and (more := len(own) - limits.conditions_shown_max) > 0:
            own[-more:] = [_MORE[kind].format(more)]
        texts += own
    return texts
