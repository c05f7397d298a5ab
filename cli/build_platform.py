"""Chooses the platform of a build that names none, so that the cluster's nodes can run the image."""

from collections import Counter
from collections.abc import Iterable
from dataclasses import replace
from functools import partial

from covey.builds.builder import Builder
from covey.builds.builder_process import Build
from covey.builds.cluster_transfers import cluster_base
from covey.client.cluster import ClusterClient
from covey.client.cluster_images import ClusterImages
from covey.client.host import Host
from covey.client.localhost import LocalhostForwards
from covey.client.manager_connection import open_manager
from covey.errors import FailedPrecondition
from covey.io.architecture import architecture
from covey.io.linux import is_linux
from covey.model.objects import Node
from covey.model.placement import constraint

from .app import print_notes, run


def choose_platform(nodes: Iterable[Node], own_architecture: str) -> str:
    """Return the platform that most nodes have; empty if any node has this machine's architecture."""
    reported = (node.description.platform.architecture for node in nodes)
    counts = Counter(sorted(constraint.architecture(each) for each in reported if each))
    return f"linux/{counts.most_common(1)[0][0]}" if counts and own_architecture not in counts else ""


def nodes_platform(host: Host) -> str:
    """Return `choose_platform` for a cluster. One that does not answer, or keeps no images, shows before a long build."""

    async def work() -> str:
        async with open_manager(host) as channel:
            await ClusterImages(channel).config_digests()
            return choose_platform(await ClusterClient(channel).nodes(), architecture())

    return run(work)


def build_for_nodes(
    host: Host,
    builder: Builder,
    build: Build,
    platform: str,
    forwards: LocalhostForwards | None,
    *,
    quiet: bool,
) -> str:
    """Build an image and return its id. `platform` is from `nodes_platform`, and counts unless the user has named one."""
    what = build.names[0] if build.names else "the image"
    start = partial(
        builder.build, what=what, forwards=forwards, quiet=quiet, bases=partial(cluster_base, host)
    )
    by_variable = builder.program == "docker" and builder.environment.get("DOCKER_DEFAULT_PLATFORM")
    if not platform or build.values("platform") or by_variable:
        return start(build)
    why = f"for {platform}, because no node is {architecture()} like this machine"
    print_notes([] if quiet else [f"building {what} {why}"])
    try:
        return start(replace(build, flags={**build.flags, "platform": platform}))
    except FailedPrecondition as error:
        remedy = "install one (apt install qemu-user-static)" if is_linux() else "turn it on in Docker"
        raise FailedPrecondition(
            f"{error}\nThe build was {why}. Its base images must exist for {platform}, and RUN steps need an "
            f"emulator. If the builder says `exec format error`, {remedy}, or build on a node."
        ) from error
