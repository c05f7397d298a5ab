"""What people are told of a disk that fills."""

from msgspec.structs import replace

from covey.model.cluster_images import ClusterImage, ImageBlob
from covey.model.nodes.conditions import DISK_FULL, DISK_NEARLY_FULL, EFFECT_EXCLUDE
from covey.model.objects import NodeCondition
from tests.support.planners.notified_cluster import NotifiedCluster

NEARLY = NodeCondition(DISK_NEARLY_FULL, "cause", "remedy")


def test_its_stages_are_one_problem() -> None:
    cluster, titles = NotifiedCluster(), list[str]()
    full = replace(NEARLY, kind=DISK_FULL, effect=EFFECT_EXCLUDE)
    for conditions in ((NEARLY,), (full,), (NEARLY,), (full,), ()):
        cluster.describe("c", conditions=conditions)
        titles += cluster.watch(120, plans=False)
    assert titles == [
        "Node c: disk-nearly-full",
        "Now critical: Node c: disk-full",
        "Resolved: Node c: disk-full",
    ]


def test_the_remedy_names_unused_images_of_the_cluster_if_their_removal_frees_space_there() -> None:
    cluster = NotifiedCluster()
    cluster.describe("c", conditions=(NEARLY,))

    def remedy_with(name: str, layer: str, holder: str) -> str:
        image = ClusterImage(
            f"sha256:{name}", names=(name,), layers=(ImageBlob(layer, 5_000_000),), holders=(holder,)
        )
        cluster.write(lambda draft: draft.put(image))
        return next(each.remedy for each in cluster.problems() if each.key == "disk-full:c")

    assert remedy_with("web:1", "shared", "b") == remedy_with("web:2", "shared", "c") == "remedy"
    assert remedy_with("web:3", "own", "c").startswith(
        "`covey image rm web:2 web:3` frees 5MB (unused, but maybe"
    )
