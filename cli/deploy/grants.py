"""What `--allow` and `--revoke` decide: the access to nodes that the keys of a stack's files may use.

No object stands for a stack, so each service that uses a grant has it in its spec, and the stack has what they have.
"""

from collections.abc import Sequence

import click
from msgspec import Struct

from cli.app import print_notes, run
from cli.compose import Stack, needed_grants
from covey.client.cluster import connect
from covey.client.host import Host
from covey.errors import FailedPrecondition
from covey.model.names import listed
from covey.model.specs import ServiceSpec
from covey.model.stacks import stack_of


class GrantChanges(Struct, frozen=True):
    """What the command says of grants. `prunes` is whether it removes the services that the files no longer have."""

    allowed: Sequence[str]
    revoked: Sequence[str]
    prunes: bool


def find_grants(host: Host, name: str, stack: Stack, changes: GrantChanges) -> set[str]:
    """Return the grants that a stack has in this deploy. The cluster is asked only if its answer can matter."""
    allowed, revoked = set(changes.allowed), set(changes.revoked)
    if both := allowed & revoked:
        raise click.UsageError(f"--allow and --revoke both name {min(both)}; leave one out")
    needed = {grant for service in stack.services.values() for grant in needed_grants(service)}
    print_notes(
        f"no service needs --allow {each}, so it is not remembered" for each in sorted(allowed - needed)
    )
    if not revoked and needed <= allowed:
        return allowed
    present = run(lambda: _services(host, name))
    members = {f"{name}_{key}" for key in stack.services}
    left = [spec.name for spec in present if spec.name not in members and revoked.intersection(spec.grants)]
    if left and not changes.prunes:
        raise FailedPrecondition(
            f"--revoke does not apply to {listed(left)}, which the files no longer define; add --prune"
        )
    return allowed.union(*(spec.grants for spec in present)) - revoked


async def _services(host: Host, name: str) -> list[ServiceSpec]:
    async with connect(host) as cluster:
        specs = [each.revision.spec for each in await cluster.services() if not each.service.pending_delete]
    return [spec for spec in specs if stack_of(spec.labels) == name]
