"""In specs, the beginning of an id counts only from the 12 characters that lists print."""

from collections.abc import Callable
from random import Random

import pytest

from covey.errors import NotFound
from covey.model.objects import Cluster
from covey.model.specs import (
    ContainerSpec,
    FileReference,
    NetworkAttachmentSpec,
    NetworkSpec,
    ServiceSpec,
    StoredFileSpec,
    TaskSpec,
)
from covey.model.states import FileKind
from manager.control.files.changes import create_file
from manager.control.networks import create_network
from manager.control.services import create_service
from manager.store.draft import Draft
from manager.store.lookup import find_file, find_network
from manager.store.tables import Tables
from tests.support.planners.cluster_objects import change


def stored(create: Callable[[Draft], str]) -> tuple[Tables, str]:
    tables = Tables()
    change(tables, Cluster(id="c"))
    draft = Draft(tables)
    id = create(draft)
    tables.commit(draft.transaction())
    return tables, id


def needs_twelve_characters(id: str, use: Callable[[str], object]) -> None:
    for length in (2, 11):
        with pytest.raises(NotFound, match=f"there is no .* '{id[:length]}'.* at least 12 characters"):
            use(id[:length])
    for text in (id[:12], id, "other"):
        use(text)


@pytest.mark.parametrize("kind", [FileKind.SECRET, FileKind.CONFIG])
def test_secrets_and_configs(kind: FileKind) -> None:
    tables, id = stored(
        lambda draft: create_file(draft, StoredFileSpec(kind, "other"), b"x", Random(1), 1).id
    )

    def use(text: str) -> None:
        files = (FileReference(text),)
        container = (
            ContainerSpec("web", secrets=files)
            if kind is FileKind.SECRET
            else ContainerSpec("web", configs=files)
        )
        create_service(Draft(tables), ServiceSpec("web", task=TaskSpec(container)), Random(2))

    needs_twelve_characters(id, use)
    assert find_file(tables, kind, id[:2]).id == id, "looking one up takes any beginning"


def test_networks() -> None:
    tables, id = stored(lambda draft: create_network(draft, NetworkSpec("other"), Random(1)).id)

    def use(text: str) -> None:
        task = TaskSpec(ContainerSpec("web"), networks=(NetworkAttachmentSpec(text),))
        create_service(Draft(tables), ServiceSpec("web", task=task), Random(2))

    needs_twelve_characters(id, use)
    assert find_network(tables, id[:2]).id == id, "looking one up takes any beginning"


def test_config_from() -> None:
    tables, id = stored(
        lambda draft: create_network(draft, NetworkSpec("other", config_only=True), Random(1)).id
    )
    needs_twelve_characters(
        id, lambda text: create_network(Draft(tables), NetworkSpec("net", config_from=text), Random(2))
    )
