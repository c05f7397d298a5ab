"""The problems of the cluster's images and volumes."""

from collections import defaultdict
from collections.abc import Iterator

from covey.derived.doubts import likeliest_first, rivals
from covey.derived.lost_data import for_writer
from covey.model.images.image_copies import available_holders, copies_needed, shortage_words
from covey.model.names import listed
from covey.model.objects import Advice, Binding, ClusterImage, Volume
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity
from covey.model.quantity import plural
from covey.model.states import AdviceKind, NodeRole, VolumeFault
from covey.model.volume_states import IN_DOUBT, MISSING
from covey.wording.advice import advice_command, advice_text, hint_text
from covey.wording.ways_back import ways_text

from .facts import ProblemFacts

_VANISHED = (VolumeFault.VANISHED, VolumeFault.REPLACED)
_CHOICES = (AdviceKind.USE, AdviceKind.REMOVE)


def images_without_copies(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find the images that lack copies, the worst first. One stands for all that an outage has left with one copy."""
    images = list(facts.view.images_in_use())
    needed = copies_needed(facts.nodes) if images else 0
    counted = ((len(available_holders(facts.view, image)), image) for image in images)
    groups = defaultdict[str, list[tuple[int, ClusterImage]]](list)
    for copies, image in sorted((e for e in counted if e[0] < needed), key=lambda e: (e[0], e[1].title)):
        groups[(facts.outage_of(image.holders) if copies else "") or image.id].append((copies, image))
    for (copies, image), *others in groups.values():
        cause, remedy = shortage_words(facts.view, image)
        if titles := [each.title for _, each in others]:
            cause += f", and {listed(titles)} also {plural(len(titles), 'has', 'have')} only one"
        yield ClusterProblem(
            f"image:{image.id}",
            ProblemKind.IMAGE_COPIES,
            ProblemSeverity.ADVICE if copies else ProblemSeverity.WARNING,
            f"Image {image.title} has too few copies",
            cause,
            remedy,
            caused_by=facts.outage_of(image.holders),
        )


def vanished_volumes(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Say that the home of a written volume lacks its files, until they are back or given up."""
    for volume in facts.view.all(Volume):
        if volume.state is MISSING and volume.is_written and volume.fault in _VANISHED:
            names = facts.copies.node_names
            use, remove = (Advice(kind, volume=volume.name, node_id=volume.home) for kind in _CHOICES)
            others = ways_text(facts.copies, volume) or "restore a backup: `covey backup ls` lists them"
            yield ClusterProblem(
                f"data-left:{volume.id}",
                ProblemKind.DATA_LEFT,
                ProblemSeverity.WARNING,
                f"Volume {volume.name} is missing or was replaced",
                f"the files of volume {volume.name} have vanished from node {names.shown(volume.home)}, or their "
                "directory was replaced, so new tasks wait for them",
                f"if you have copied them there, accept them: `{advice_command(use, names)}`; otherwise check that "
                f"the node's disk is mounted, or {others}; to delete it all: `{advice_command(remove, names)}`",
                service=facts.copies.writer_of(volume),
                node_id=volume.home,
            )


def volumes_in_doubt(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Say what has to be decided after a restore of the cluster, before tasks start on their volumes."""
    doubted = [each for each in facts.view.all(Volume) if each.state is IN_DOUBT]
    if doubted and facts.cluster.unheard_nodes:
        text = f"new tasks with volumes wait: {_unheard_text(facts)}"
        yield _doubt("volumes-unheard", "Tasks with volumes are waiting for nodes to report", text)
    for name in sorted({each.name for each in doubted}):
        bindings = (each for each in facts.view.all(Binding) if each.name == name)
        if choices := rivals((each for each in doubted if each.name == name), bindings):
            names = facts.copies.node_names
            sound = (e for e in likeliest_first(choices) if not (e.fault or e.home in facts.down))
            uses = [Advice(AdviceKind.USE, volume=name, node_id=each.home) for each in sound]
            uses = [for_writer(facts.view, each, choices[0]) for each in uses] or [
                Advice(AdviceKind.START_NODE, node_id=choices[-1].home)
            ]
            text = (
                f"volume {name} may be out of date since the cluster was restored: the backup has it on node "
                f"{choices[0].home_name}, and files that may be newer are on node {names.shown(choices[-1].home)}; "
                f"hint: {hint_text(uses, names)}"
            )
            yield _doubt(f"volume:{name}", f"Volume {name} may be out of date", text)


def _unheard_text(facts: ProblemFacts) -> str:
    names, unheard = facts.copies.node_names, facts.cluster.unheard_nodes
    managers = {e.id for e in facts.nodes if e.role is NodeRole.MANAGER and e.id not in facts.down}
    if not (absent := [each for each in unheard if each not in managers]):
        return f"manager {listed(sorted(map(names.shown, unheard)))} is about to report its volumes"
    recover = advice_text(Advice(AdviceKind.RECOVER, node_id=absent[0]), names)
    return (
        f"node {listed(sorted(map(names.shown, absent)))} may have newer data for volumes than the restored backup "
        f"records; hint: start it, or if it is lost, {recover} and remove it (covey node rm {names.typed(absent[0])})"
    )


def _doubt(key: str, title: str, text: str) -> ClusterProblem:
    """The text has the commands that end the doubt."""
    return ClusterProblem(key, ProblemKind.VOLUME_IN_DOUBT, ProblemSeverity.WARNING, title, text)
