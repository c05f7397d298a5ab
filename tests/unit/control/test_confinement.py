"""The cluster's setting for strict confinement: how it changes, and what the status says."""

import pytest
from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.model.objects import Cluster, Node, Task, TaskStatus
from covey.model.states import TaskState
from manager.api.status.advice import notes_on_confinement
from manager.control.clusters import update_cluster
from manager.store.draft import Draft
from manager.store.tables import Tables
from tests.support.planners.cluster_objects import change, two_nodes_one_service

COMMAND = "run `covey cluster update --confinement strict`"


def set_level(tables: Tables, level: int) -> None:
    for node in list(tables.all(Node)):
        description = replace(node.description, feature_level=level, data_address="192.0.2.1")
        change(tables, replace(node, description=description))


def update(tables: Tables, *, strict: bool | None) -> list[str]:
    """Returns the notes afterwards."""
    (cluster,), draft = tables.all(Cluster), Draft(tables)
    update_cluster(draft, cluster.meta.version, replace(cluster.spec, strict_confinement=strict))
    tables.commit(draft.transaction())
    return list(notes_on_confinement(tables))


def test_an_upgraded_cluster_is_advised_until_all_its_tasks_are_confined() -> None:
    tables = two_nodes_one_service()
    change(tables, *(replace(each, feature_level=7) for each in tables.all(Cluster)))
    change(tables, *(replace(each, status=TaskStatus(state=TaskState.RUNNING)) for each in tables.all(Task)))
    set_level(tables, 6)
    assert update(tables, strict=None)[0].endswith(f"upgrade all nodes, and then {COMMAND}")
    with pytest.raises(FailedPrecondition, match="--confinement strict can be used once"):
        update(tables, strict=True)
    set_level(tables, 7)
    assert update(tables, strict=None)[0].endswith(f"to refuse them, {COMMAND}")
    assert update(tables, strict=False) == []
    (note,) = update(tables, strict=True)
    assert "still run with legacy confinement" in note
    assert update(tables, strict=None) == [note], "an older client changes nothing"
    change(tables, *(replace(each, strict_confinement=True) for each in tables.all(Task)))
    assert list(notes_on_confinement(tables)) == []
    set_level(tables, 6)
    assert "lack strict confinement; upgrade or remove" in update(tables, strict=True)[0]
