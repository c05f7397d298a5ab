"""The problems of the cluster's images and volumes."""

from collections import defaultdict
from collections.abc import Iterator

from covey import limits
from covey.derived.copy_advice import ways_back
from covey.derived.copy_state import IN_DOUBT, OLD, copy_state
from covey.model.images.image_copies import available_holders, copies_needed, shortage_words
from covey.model.names import node_name
from covey.model.objects import Node, VolumeLocation
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity
from covey.model.volume_doubts import awaited_nodes, doubt_texts, unheard_text

from .facts import ProblemFacts


def images_without_copies(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find the images that lack copies, the worst first."""
    images = list(facts.view.images_in_use())
    needed = copies_needed(facts.nodes) if images else 0
    counted = ((len(available_holders(facts.view, image)), image) for image in images)
    for copies, image in sorted((e for e in counted if e[0] < needed), key=lambda e: (e[0], e[1].title)):
        cause, remedy = shortage_words(facts.view, image)
        yield ClusterProblem(
            f"image:{image.id}",
            ProblemKind.IMAGE_COPIES,
            ProblemSeverity.ADVICE if copies else ProblemSeverity.WARNING,
            f"Image {image.title} has too few copies",
            cause,
            remedy,
            caused_by=facts.outage_of(image.holders),
        )


def emptied_volumes(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Say that the files of a volume have vanished: until they are back, or for a while after they were given up."""
    since_ns = facts.now_ns - limits.problem_event_shown_s * 10**9
    for copy in facts.view.all(VolumeLocation):
        if (copy.lost or copy.emptied_ns > max(since_ns, copy.restored_ns)) and copy_state(copy) not in OLD:
            node = node_name(facts.view.get(Node, copy.node_id) or Node(id=copy.node_id))
            service = copy.claims[0].service if copy.claims else ""
            cause = f"the files of volume {copy.name} have vanished from node {node}"
            others = ways_back(facts.copies, copy) or "restore a backup: `covey backup ls` lists them"
            remedy = f"check that the node's disk is mounted, or {others}"
            if copy.lost:
                title = f"Volume {copy.name} is missing or was replaced"
                cause += ", or their directory was replaced, so new tasks wait for them"
                remedy = (
                    f"if you have copied them there, accept them: `covey volume use {copy.name} --node {node}`; "
                    f"otherwise {remedy}; to delete it all: `covey volume rm --force --node {node} {copy.name}`"
                )
            else:
                title = (
                    f"{service}: started without its data"
                    if service
                    else f"Volume {copy.name} has lost its data"
                )
                cause += ", so its tasks start empty"
            yield ClusterProblem(
                f"data-left:{copy.id}",
                ProblemKind.DATA_LEFT,
                ProblemSeverity.WARNING,
                title,
                cause,
                remedy,
                began_at_ns=copy.meta.updated_at_ns if copy.lost else copy.emptied_ns,
                service=service,
                node_id=copy.node_id,
            )


def volumes_in_doubt(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Say what has to be decided after a restore of the cluster, before tasks start on their volumes."""
    if facts.cluster.epoch == 1:
        return
    if unheard := awaited_nodes(facts.view):
        text = f"new tasks with volumes wait: {unheard_text(unheard, facts.nodes)}"
        yield _doubt("volumes-unheard", "Tasks with volumes are waiting for nodes to report", text)
    doubted = {each.name for each in facts.view.all(VolumeLocation) if copy_state(each) in IN_DOUBT}
    copies = defaultdict[str, list[VolumeLocation]](list)
    for each in facts.view.all(VolumeLocation) if doubted else ():
        if each.name in doubted:
            copies[each.name].append(each)
    for name in sorted(copies):
        for text in doubt_texts([copies[name]], facts.nodes):
            yield _doubt(f"volume:{name}", f"Volume {name} may be out of date", text)


def _doubt(key: str, title: str, text: str) -> ClusterProblem:
    """The text has the commands that end the doubt."""
    return ClusterProblem(key, ProblemKind.VOLUME_IN_DOUBT, ProblemSeverity.WARNING, title, text)
