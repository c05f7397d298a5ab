"""Client requests about secrets, sent while services use them."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from covey.model.objects import Revision, StoredFile
from covey.model.specs import StoredFileSpec
from manager.control import services
from manager.control.files.changes import create_file, remove_file, update_file
from manager.store.draft import Draft
from tests.sim import requests
from tests.sim.acknowledged import Expectation

if TYPE_CHECKING:
    from tests.sim.client import Client

_NAMES = ("db", "key", "token")


def data_of(name: str, version: int) -> bytes:
    """Return the content of a version of a secret. It names the version, so that checkers can identify it."""
    return f"{name} {version}".encode()


def create(client: "Client") -> None:
    """Create a secret."""
    name = client.rng.choice(_NAMES)

    def change(draft: Draft, expected: list[Expectation]) -> None:
        create_file(draft, StoredFileSpec(name=name), data_of(name, 1), client.rng, 1)

    requests.submit(client, change)


def add_version(client: "Client") -> None:
    """Add a version to a secret. Sometimes revoke the earlier ones, and sometimes leave the services unchanged."""
    roll, revoke = client.rng.random() < 0.8, client.rng.random() < 0.3

    def change(draft: Draft, expected: list[Expectation]) -> None:
        if (file := _random_secret(client, draft)) is not None:
            name, number = file.spec.name, file.versions[-1].number + 1
            if revoke:
                client.world.containers.revoked[file.id] = number
            data = data_of(name, number)
            update_file(
                draft, file.id, file.meta.version, file.spec, data, client.rng, 1, roll=roll, revoke=revoke
            )

    requests.submit(client, change)


def remove(client: "Client") -> None:
    """Remove a secret if it is unused. Half of the time, race that with a service that starts to use it."""
    chosen: list[str] = []

    def change(draft: Draft, expected: list[Expectation]) -> None:
        if (file := _random_secret(client, draft)) is not None:
            chosen[:] = [file.id]
            remove_file(draft, file.id)

    def use_it(draft: Draft, expected: list[Expectation]) -> None:
        file = draft.get(StoredFile, chosen[0]) if chosen else None
        if file is not None:
            _use(client, draft, [file])

    requests.submit(client, change)
    if client.rng.random() < 0.5:
        client.world.clock.after(3.0, lambda: requests.submit(client, use_it))


def change_secrets(client: "Client") -> None:
    """Change which secrets a service uses."""
    requests.submit(client, lambda draft, expected: _use(client, draft, requests.some_secrets(client, draft)))


def _use(client: "Client", draft: Draft, files: Sequence[StoredFile]) -> None:
    service = requests.one_service(client, draft)
    if service is None:
        return
    revision = draft.get(Revision, service.revision_id)
    assert revision is not None
    spec = requests.with_secrets(revision.spec, files)
    services.update_service(draft, service.id, service.meta.version, spec, client.rng)


def _random_secret(client: "Client", draft: Draft) -> StoredFile | None:
    candidates = list(draft.all(StoredFile))
    return client.rng.choice(candidates) if candidates else None
