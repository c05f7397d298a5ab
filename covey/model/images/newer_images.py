"""Which services have a newer image under their tag, and the words for that. Pure."""

from collections.abc import Sequence

from covey.model.objects import Service
from covey.model.specs import ServiceSpec

CHECKS_VARIABLE = "COVEY_IMAGE_CHECKS"
"""With `off` in the environment of coveyd, the checks are off until somebody turns them on. Dev clusters set it."""

NEWS_KIND = "newer-image"


def newer_digest(service: Service, spec: ServiceSpec) -> str:
    """Return the digest of the newer image that the last check has found for a service's current spec, if any."""
    newer, container = service.newer_image, spec.task.container
    is_current = newer is not None and (newer.image, newer.instead_of) == (
        container.image,
        container.image_digest,
    )
    return newer.digest if newer is not None and is_current else ""


def update_commands(image: str, services: Sequence[str]) -> str:
    """Return the commands that give services the newest image of a tag."""
    return ", ".join(f"`covey service update --image {image} {name}`" for name in services)


def newer_image_note(service: Service, spec: ServiceSpec) -> str:
    """Say that there is a newer image for a service, and how to apply it; nothing if there is none."""
    if not newer_digest(service, spec):
        return ""
    image = spec.task.container.image
    return f"{image} has a newer image; {update_commands(image, [service.name])} applies it"
