"""The images that the cluster keeps."""

# shell: asks the manager, because the change feed has no images

from covey.client.cluster_images import ClusterImages

from ..page import Html, Visit
from .states import by_name


async def images(visit: Visit) -> Html:
    """List them as `covey image ls` does. What nodes have pulled from registries is not among them."""
    listed = await ClusterImages(visit.client().channel).list()
    found = [each for each in listed if visit.wants(each.image.title, *each.image.names, *each.services)]
    ordered = visit.ordered(
        sorted(found, key=lambda each: by_name(each.image.title)),
        name=lambda each: by_name(each.image.title),
        size=lambda each: each.image.size_bytes,
        created=lambda each: each.image.created_ns,
    )
    return Html("images.html", paged=visit.paged(ordered))
