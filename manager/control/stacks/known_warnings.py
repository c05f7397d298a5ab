"""Stores which harmless warnings a deploy had, see `covey.model.updates.known_warnings`. Pure."""

from collections.abc import Iterable

from msgspec.structs import replace

from covey.model.updates.known_warnings import DIGEST_CHARS, KNOWN_WARNINGS_MAX
from manager.releases.stacks import services_of
from manager.store.draft import Draft


def store_known_warnings(draft: Draft, stack: str, digests: Iterable[str]) -> None:
    """Replace the digests of a stack. A deploy with the same warnings writes nothing."""
    wanted = tuple(sorted({each[:DIGEST_CHARS] for each in digests})[:KNOWN_WARNINGS_MAX])
    for index, (_, service) in enumerate(sorted(services_of(draft, stack).items())):
        if service.known_warnings != (own := () if index else wanted):
            draft.put(replace(service, known_warnings=own))
