"""Records which command made a stack, and keeps the other one from changing it unasked. Pure.

Stacks from `docker stack deploy`, and those without the label, count as made by `covey stack`. Commands that only read
are allowed. So are `docker stack rm` and `covey service`, because managers see only requests for single services.
Without `--take-over`, `covey compose down -v` keeps the volumes that `covey stack` made, even after that stack is gone.
"""

from collections.abc import Iterator, Mapping
from random import Random

from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.model.containers.compose_client import hand_over_text, project_of
from covey.model.objects import Network, Service, StoredFile
from covey.model.one_offs import follows_docker
from covey.model.stacks import StackMaker, maker_of, other_maker_text, stack_of, with_maker
from covey.model.updates.stable_revision import current_revision
from manager.control.services.changes import update_service
from manager.store.draft import Draft
from manager.store.view import View


def check_maker(view: View, stack: str, maker: StackMaker) -> None:
    """Raise `FailedPrecondition` if anything of a stack was made by the other command."""
    if any(stack_of(labels) == stack and maker_of(labels) is not maker for labels in _all_labels(view)):
        raise FailedPrecondition(other_maker_text(stack, maker))


def check_no_project(view: View, stack: str) -> None:
    """Raise `FailedPrecondition` if Compose's own client has containers under the name of a stack."""
    specs = (current_revision(view, each).spec for each in view.all(Service) if not each.pending_delete)
    if any(follows_docker(each) and project_of(each.task.container.labels) == stack for each in specs):
        raise FailedPrecondition(
            f"{stack} is a project of `docker compose`; use another name or, {hand_over_text(stack)}"
        )


def check_member(view: View, labels: Mapping[str, str], before: Mapping[str, str] | None = None) -> None:
    """Check an object that is created or updated by itself, as `docker stack deploy` does it with each of a stack."""
    stack, maker = stack_of(labels), maker_of(labels)
    if stack and (before is None or (stack_of(before), maker_of(before)) != (stack, maker)):
        check_no_project(view, stack)
        check_maker(view, stack, maker)


def take_over(
    draft: Draft, stack: str, maker: StackMaker, members: frozenset[str], rng: Random, author: str
) -> None:
    """Mark all that a stack has as made by `maker`, except for the services `members`, which are written anyway."""

    def is_foreign(labels: Mapping[str, str]) -> bool:
        return stack_of(labels) == stack and maker_of(labels) is not maker

    for network in [each for each in draft.all(Network) if is_foreign(each.spec.labels)]:
        draft.put(replace(network, spec=replace(network.spec, labels=with_maker(network.spec.labels, maker))))
    for file in [each for each in draft.all(StoredFile) if is_foreign(each.spec.labels)]:
        draft.put(replace(file, spec=replace(file.spec, labels=with_maker(file.spec.labels, maker))))
    for service in list(draft.all(Service)):
        spec = current_revision(draft, service).spec
        is_written = service.name in members
        if is_foreign(spec.labels) and spec.one_off is None and not (service.pending_delete or is_written):
            marked = replace(spec, labels=with_maker(spec.labels, maker))
            update_service(draft, service.id, service.meta.version, marked, rng, author=author)


def _all_labels(view: View) -> Iterator[Mapping[str, str]]:
    specs = (current_revision(view, each).spec for each in view.all(Service) if not each.pending_delete)
    yield from (each.labels for each in specs if each.one_off is None)
    yield from (each.spec.labels for each in view.all(Network) if not each.pending_delete)
    yield from (each.spec.labels for each in view.all(StoredFile))
