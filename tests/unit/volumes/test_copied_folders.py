"""The switch from a folder to its copy is no risk, but only if the slot then gets the folder's present files."""

import pytest

from covey.model.assignments import ReportedVolume
from covey.model.states import Availability
from manager.volumes.inventory import write_inventory
from tests.support.planners.data_changes import OTHER, folder, mounting, on, updated, volume
from tests.support.planners.data_cluster import DataCluster, with_mounts


def copied(source: str = "/srv/data", *nodes: str, stops: bool = True) -> DataCluster:
    cluster = DataCluster()
    cluster.deploy_on_c("db", "", folder())
    if stops:
        cluster.stop("svc-db")
        cluster.run(3)
    for node in nodes or ("c",):
        report = [ReportedVolume("data", used=True, copied_from=source)]
        cluster.write(lambda draft, node=node, report=report: write_inventory(draft, node, report))
    return cluster


@pytest.mark.parametrize(("source", "subpath"), [("/srv/data", ""), ("/srv", "data")])
def test_the_slot_starts_on_the_copy(source: str, subpath: str) -> None:
    cluster = copied(source)
    assert updated(cluster, mounting(volume(subpath=subpath))) == []
    cluster.stop("svc-db", False)
    cluster.wait(20)
    assert cluster.where("svc-db") == ["c"]


def test_it_waits_for_the_copy_on_a_drained_node() -> None:
    cluster = copied()
    cluster.set_node("c", availability=Availability.DRAIN)
    assert updated(cluster, mounting(volume())) == []
    cluster.stop("svc-db", False)
    cluster.wait(60)
    assert cluster.running("svc-db") == []


@pytest.mark.parametrize(
    "arguments", [("",), ("/srv/other",), ("/srv",), ("/srv/data", "a"), ("/srv/data", "a", "c")], ids=str
)
def test_an_outdated_or_another_copy_is_a_risk(arguments: tuple[str, ...]) -> None:
    assert updated(copied(*arguments), mounting(volume())) == [OTHER]


def test_so_is_a_task_that_still_has_the_folder_and_a_constraint_for_another_node() -> None:
    assert updated(copied(stops=False), mounting(volume())) == [OTHER]
    assert OTHER in updated(copied(), lambda spec: on("a")(with_mounts(spec, volume())))


def test_the_risk_names_the_command() -> None:
    cluster = copied("")
    (risk,) = cluster.risks_of(lambda: cluster.update("svc-db", mounting(volume("new"))))
    assert "covey volume copy-folder --node c /srv/data new" in risk.text
