"""Which image a name means among those of the cluster and of a node, and where it is pushed."""

import pytest

from covey.client.image_exports import push_name
from covey.client.image_lists import find_anywhere, with_cluster_images
from covey.errors import InvalidArgument, NotFound
from covey.model.cluster_images import ClusterImage, ImageBlob, ListedImage
from covey.v1.images_pb2 import Image

NAMES = ("web:1", "localhost/web:1", "team/web:1")
KEPT = ClusterImage(id="sha256:" + "ab" * 32, names=NAMES, config=ImageBlob("sha256:" + "db" * 32, 1))
PULLED = Image(id="0" * 64, tags=["docker.io/library/db:latest", "docker.io/library/web:1"])


def test_a_name_that_both_have_is_the_clusters() -> None:
    kept, pulled = with_cluster_images([PULLED], [KEPT])
    assert ("docker.io/library/web:1" in kept.tags, pulled.tags) == (True, ["docker.io/library/db:latest"])


@pytest.mark.parametrize("wanted", ["web:1", "dbd", "abab", KEPT.id, f"web@{KEPT.id}"])
def test_the_clusters_image_is_found_by_name_id_and_digest(wanted: str) -> None:
    assert find_anywhere([PULLED], [ListedImage(KEPT)], wanted)[1] == ListedImage(KEPT)


def test_a_name_on_a_node_comes_before_the_beginning_of_an_id() -> None:
    image, listed = find_anywhere([PULLED], [ListedImage(KEPT)], "db")
    assert (image.id, listed) == (PULLED.id, None)
    with pytest.raises(NotFound):
        find_anywhere([PULLED], [ListedImage(KEPT)], "web:2")


def test_a_push_needs_a_registry_or_an_account() -> None:
    assert push_name(KEPT, "team/web:1") == "team/web:1"
    assert push_name(KEPT, "web:1", "registry.example.com/web") == "registry.example.com/web:latest"
    for wanted in ("web:1", "localhost/web:1", "dbdb"):
        with pytest.raises(InvalidArgument, match="include a registry"):
            push_name(KEPT, wanted)
