"""What the problems of a stack's services have to do with its last release."""

from collections.abc import Container, Iterable, Iterator, Sequence

from msgspec.structs import replace

from covey.model.objects import Service
from covey.model.problem import ClusterProblem, ProblemKind
from covey.model.services.dependencies import run_once
from covey.model.stacks import stack_of
from covey.model.updates.paused_releases import paused_stack, stack_remedy

from .facts import ProblemFacts

_OF_RELEASES = (ProblemKind.SERVICE_FAILING, ProblemKind.UPDATE_PAUSED)


def with_stack_remedies(facts: ProblemFacts, problems: Sequence[ClusterProblem]) -> Iterator[ClusterProblem]:
    """Advise the rollback of a stack in the first problem of its failed release, and in no other."""
    names = {each.service for each in problems if each.kind in _OF_RELEASES}
    services = {each.name: each for each in facts.view.all(Service) if each.name in names} if names else {}
    stacks = {name: _deploying_stack(facts, each) for name, each in services.items()}
    failing = {each.service for each in problems if each.kind == ProblemKind.SERVICE_FAILING}
    unadvised = {each for each in set(stacks.values()) if each and _needs_rollback(facts, each, failing)}
    for problem in problems:
        if problem.kind in _OF_RELEASES and (stack := stacks.get(problem.service, "")) in unadvised:
            unadvised.remove(stack)
            yield replace(problem, remedy=f"{stack_remedy(stack)}; {problem.remedy}")
        else:
            yield problem


def _needs_rollback(facts: ProblemFacts, stack: str, failing: Container[str]) -> bool:
    """Tell whether an update of the last deploy is paused, or its job is `failing` while other services have it."""
    members = _members(facts, stack)
    jobs, deployed = _jobs(facts, members), [each for each in members if _deploying_stack(facts, each)]
    others = [each for each in deployed if each.name not in jobs]
    if any(each.name in jobs and each.name in failing for each in deployed):
        return any(each.last_deploy and each.last_deploy.revision_before for each in others)
    return any(paused_stack(each, facts.revision(each.revision_id)) for each in others)


def is_job_of_undone_release(facts: ProblemFacts, service: Service) -> bool:
    """Tell whether a rollback has skipped this job. Its failure is then history: nothing that runs needs it."""
    members = _members(facts, stack) if (stack := _deploying_stack(facts, service)) else []
    is_undone = any(each.last_deploy and each.last_deploy.rolled_back for each in members)
    return is_undone and service.name in _jobs(facts, members)


def _members(facts: ProblemFacts, stack: str) -> list[Service]:
    every = facts.view.all(Service)
    return [each for each in every if stack_of(facts.revision(each.revision_id).spec.labels) == stack]


def _deploying_stack(facts: ProblemFacts, service: Service) -> str:
    """Return the stack of a service that is as its last deploy has changed it; else nothing."""
    current, record = facts.revision(service.revision_id), service.last_deploy
    return stack_of(current.spec.labels) if current.deploy and record and record.changed else ""


def _jobs(facts: ProblemFacts, services: Iterable[Service]) -> set[str]:
    return run_once([facts.revision(each.revision_id).spec for each in services])
