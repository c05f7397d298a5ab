"""The names of an image as a node lists it."""

from covey.model.images.reference import DOCKER_HUB
from covey.v1.images_pb2 import Image


def familiar_name(name: str) -> str:
    """Return the name of an image as people write it, without Docker Hub's own parts."""
    return name.removeprefix(f"{DOCKER_HUB}/").removeprefix("library/") if _is_of_hub(name) else name


def _is_of_hub(name: str) -> bool:
    return name.startswith(f"{DOCKER_HUB}/")


def repo_digests(image: Image) -> list[str]:
    """Return the names by digest under which registries have an image."""
    return [each for each in image.digests if each not in image.cluster_digests]
