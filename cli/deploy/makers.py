"""Keeps `covey stack` and `covey compose` from each other's stacks, where they do not deploy. Managers check deploys."""

from covey.client.cluster import ClusterClient
from covey.errors import FailedPrecondition
from covey.model.stacks import StackMaker, maker_of, other_maker_text, stack_of
from covey.model.states import FileKind


async def check_maker(cluster: ClusterClient, name: str, maker: StackMaker) -> None:
    """Raise `FailedPrecondition` if anything of a stack was made by the other command."""
    labels = [
        each.revision.spec.labels for each in await cluster.services() if each.revision.spec.one_off is None
    ]
    labels += [each.spec.labels for each in await cluster.networks() if not each.pending_delete]
    for kind in FileKind:
        labels += [each.spec.labels for each in await cluster.files(kind)]
    if any(stack_of(each) == name and maker_of(each) is not maker for each in labels):
        raise FailedPrecondition(other_maker_text(name, maker))
