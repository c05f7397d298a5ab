"""What `system df` and `system prune -a` say of the cluster's images that no service uses."""

from cli.show.images import unused_image_notes
from covey.model.cluster_images import ClusterImage, ImageBlob, ListedImage
from covey.wire.authorization import VIEWER_NODE_CALLS
from covey.wire.control_service import ControlService
from covey.wire.services import ClusterImagesService

BASE = ImageBlob("base", 50_000_000)


def image(id: str, *names: str, services: tuple[str, ...] = (), nameless: bool = False) -> ListedImage:
    layers = BASE, ImageBlob(id, 2_000_000)
    return ListedImage(ClusterImage(id, names=names, layers=layers, nameless=nameless), services=services)


def test_whoever_can_list_the_nodes_can_list_the_images_too() -> None:
    """These commands begin with the nodes, so that the images need no more rights, and no more of a quorum."""
    images, nodes = ClusterImagesService.list_cluster_images, ControlService.list_nodes
    assert (images.roles, images.served_by) == (nodes.roles, nodes.served_by)
    assert {"read_disk_usage", "list_images"} <= set(VIEWER_NODE_CALLS)


def test_the_command_has_all_their_names_and_the_size_only_their_own_layers() -> None:
    used, untagged = image("a", "web:3", services=("web",)), image("b")
    assert unused_image_notes([used, untagged]) == []
    (note,) = unused_image_notes([used, untagged, image("c", "web:1", "web:old"), image("d", nameless=True)])
    assert "keeps 2 images that no service uses (4MB on each node" in note
    assert note.splitlines()[-1].strip() == "covey image rm web:1 web:old d"
