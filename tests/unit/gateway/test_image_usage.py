"""The sizes of images in `docker system df`."""

from covey.model.cluster_images import ClusterImage, ImageBlob
from covey.v1.images_pb2 import Image
from gateway.docker_api.local.disk_usage import image_usage


def test_a_layer_of_several_built_images_is_shared() -> None:
    base = ImageBlob("sha256:base", 100)
    kept = [ClusterImage(config=ImageBlob(f"sha256:{each}", 1), layers=(base,)) for each in "abc"]
    listed, blob_bytes = image_usage([Image(id="c", size_bytes=300, shared_bytes=7)], kept)
    assert [(each.size_bytes, each.shared_bytes) for each in listed] == [(101, 100), (101, 100), (300, 7)]
    assert blob_bytes == 102
