"""The problems of the cluster's images and volumes."""

from collections import defaultdict
from collections.abc import Iterator

from covey.model.image_copies import available_holders, copies_needed, shortage_words
from covey.model.objects import VolumeLocation
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity
from covey.model.volume_doubts import awaits_reports, doubt_texts, unheard_text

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
            f"Image {image.title} lacks copies",
            cause,
            remedy,
            caused_by=facts.outage_of(image.holders),
        )


def volumes_in_doubt(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Say what has to be decided after a restore of the cluster, before tasks start on their volumes."""
    if facts.cluster.epoch == 1:
        return
    if unheard := awaits_reports(facts.view):
        text = f"new tasks with volumes wait: {unheard_text(unheard, facts.nodes)}"
        yield _doubt("volumes-unheard", "Volumes wait for reports of nodes", text)
    doubted = {each.name for each in facts.view.all(VolumeLocation) if each.unconfirmed}
    copies = defaultdict[str, list[VolumeLocation]](list)
    for each in facts.view.all(VolumeLocation) if doubted else ():
        if each.name in doubted:
            copies[each.name].append(each)
    for name in sorted(copies):
        for text in doubt_texts([copies[name]], facts.nodes):
            yield _doubt(f"volume:{name}", f"Volume {name} is in doubt", text)


def _doubt(key: str, title: str, text: str) -> ClusterProblem:
    """The text has the commands that end the doubt."""
    return ClusterProblem(key, ProblemKind.VOLUME_IN_DOUBT, ProblemSeverity.WARNING, title, text)
