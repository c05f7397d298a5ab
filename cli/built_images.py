"""The way of a built image into the cluster, for `covey build` and for stacks."""

from collections.abc import Sequence

from click import echo

from covey.builds.builder import Builder
from covey.builds.cluster_transfers import send_built
from covey.client.host import Host
from covey.io.collector import resume_collections
from covey.model.cluster_images import is_pinned_name
from covey.model.quantity import data_size

from .app import print_notes
from .show.transfer_progress import ImageDisplay


def load_built(
    host: Host, builder: Builder, built_id: str, names: Sequence[str], *, quiet: bool
) -> tuple[str, str]:
    """Bring an image from the builder's store into the cluster, under these names. Returns its id and its digest."""
    resume_collections()
    with ImageDisplay(quiet) as display:
        loaded = send_built(host, builder, built_id, names, display.show)
    image_id, digest, sent = f"sha256:{loaded.id}", loaded.digest, "the cluster already has this image"
    if loaded.sent_bytes:
        sent = f"sent {data_size(loaded.sent_bytes)} of {data_size(loaded.size_bytes)}"
    if not quiet:
        called = f"{', '.join(names)} ({loaded.id[:12]})" if names else image_id
        echo(f"Built image {called}: {sent}")
    if names and not is_pinned_name(name := names[0]):
        print_notes(
            [
                f"`covey run`, `covey service` and a `covey stack deploy` without --build take {name} from its registry; "
                f"to run this image there, push it (`covey image push {name}`), or give it a name without a host"
            ]
        )
    return image_id, digest
