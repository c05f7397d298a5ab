"""The switch from a folder to its copy is no risk, but only if the slot then gets the folder's present files."""

import pytest

from covey.derived.copied_folder import folder_text, parse_folder
from covey.errors import InvalidArgument
from covey.model.states import Availability
from tests.support.planners.data_changes import (
    OFF_HOME,
    OTHER,
    folder,
    mounting,
    on,
    risks,
    service,
    started,
    updated,
    volume,
)
from tests.support.planners.data_cluster import DataCluster, with_mounts


def copied(source: str = "/srv/data", *nodes: str, stops: bool = True) -> DataCluster:
    cluster = DataCluster()
    cluster.deploy_on_c("db", "", folder())
    if stops:
        cluster.stop("svc-db")
        cluster.run(3)
    for node in nodes or ("c",):
        cluster.volume(node, "data", used=True, copied_from=source)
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
    assert updated(copied(), lambda spec: on("a")(with_mounts(spec, volume()))) == [OFF_HOME]


def test_the_risk_names_the_command() -> None:
    cluster = copied("")
    (risk,) = risks(cluster, lambda: cluster.update("svc-db", mounting(volume("new"))))
    assert "covey volume copy-folder --node c /srv/data new" in risk.text
    outdated = copied("")
    (risk,) = risks(outdated, lambda: outdated.update("svc-db", mounting(volume())))
    assert "covey volume copy-folder --node c /srv/data data" in risk.text


@pytest.mark.parametrize(
    ("source", "node", "stops", "expected"),
    [
        ("data:/up", "a", True, []),
        ("data:/up", "a", False, [OTHER]),
        ("data:/up", "b", True, [OTHER]),
        ("data:/", "a", True, [OTHER]),
        ("other:/up", "a", True, [OTHER]),
        ("/up", "a", True, [OTHER]),
        ("", "a", True, [OTHER]),
        ("data:/up", "", True, [OTHER]),
    ],
)
def test_a_folder_of_a_volume_gets_its_own(source: str, node: str, stops: bool, expected) -> None:
    cluster = started(service())
    cluster.stop("svc-db", stops)
    cluster.run(3)
    if node:
        cluster.volume(node, "new", used=True, copied_from=source)
    assert updated(cluster, mounting(volume(), volume("new", "/data/up")))[:1] == expected


@pytest.mark.parametrize("text", ["", "data", "data:", "data:up", ":/up", "a/b:/up", "data:/../x", "/a\0"])
def test_a_malformed_source_is_refused(text: str) -> None:
    with pytest.raises(InvalidArgument, match="give the folder's path"):
        parse_folder(text)


@pytest.mark.parametrize(("text", "normal"), [("//a:/b/", "/a:/b"), ("data://a:b/./", "data:/a:b")])
def test_a_source_has_one_spelling(text: str, normal: str) -> None:
    assert folder_text(parse_folder(text)) == normal
