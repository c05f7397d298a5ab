"""Decides which tags the leader asks registries about, stores the answers, and makes news of them. Pure.

It changes no spec: people apply a newer image themselves.

It asks only about tags that a service has pulled, with the same login, and skips stopped services, single containers
and `--pull never`. If a tag has moved, its images are compared with those of the service's digest, so a push for
another platform is no news. If the registry has lost that digest, the tag counts as newer. A failed look-up waits for
the next day.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from msgspec.structs import replace

from covey import limits
from covey.model.images.newer_images import NEWS_KIND, newer_digest, update_commands
from covey.model.images.platforms import made_for
from covey.model.images.reference import Reference, parse
from covey.model.names import listed
from covey.model.objects import Cluster, NewerImage, Node, Revision, Service, Task
from covey.model.problem import ClusterProblem, ProblemSeverity
from covey.model.specs import Platform, RegistryAuth
from covey.model.stacks import IMAGE_LABEL
from covey.model.states import PullPolicy, TaskState
from covey.model.updates.stable_revision import current_revision
from covey.option import option_of
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.view import BY_SERVICE, View

from .catalog import image_meant_by

_LEVEL = option_of(Cluster, "images_checked_ns").since

PlatformImages = Mapping[str, tuple[Platform, ...]]
"""What a digest stands for: the digest of each image in it, with its platforms if they are known."""


class TagQuestion(NamedTuple):
    """A tag, with the credentials of the service that has it, if that has its own."""

    image: Reference
    auth: RegistryAuth | None


class PulledTag(NamedTuple):
    """What to ask for a service, and the digest that it has."""

    question: TagQuestion
    digest: str


def is_checking(cluster: Cluster, *, by_default: bool) -> bool:
    """Tell whether the checks are on."""
    is_on = by_default if cluster.spec.image_checks is None else cluster.spec.image_checks
    return is_on and not cluster.is_paused and cluster.feature_level >= _LEVEL


def is_due(cluster: Cluster, now_ns: int) -> bool:
    """Tell whether the last check is a day ago. The last leader's clock may have been far ahead."""
    return abs(now_ns - cluster.images_checked_ns) >= limits.image_check_period_s * 10**9


def pulled_tags(view: View) -> dict[str, PulledTag]:
    """List the services, by id, that follow a tag and have pulled it from its registry."""
    found = dict[str, PulledTag]()
    for service in view.all(Service):
        revision = current_revision(view, service)
        container = revision.spec.task.container
        is_wanted = not (service.stopped or service.pending_delete or revision.spec.one_off)
        if is_wanted and _follows_tag(view, revision) and _has_pulled(view, service, container.image_digest):
            question = TagQuestion(parse(container.image), container.registry_auth)
            found[service.id] = PulledTag(question, container.image_digest)
    return found


def _follows_tag(view: View, revision: Revision) -> bool:
    container = revision.spec.task.container
    # Only the label tells whether a stack file has a digest. Docker's clients send one whether it was typed or not.
    written = revision.spec.labels.get(IMAGE_LABEL, "@" if revision.docker_wording else "")
    return (
        bool(container.image_digest)
        and "@" not in container.image + written
        and container.pull is not PullPolicy.NEVER
        and not container.image_from_cluster
        and image_meant_by(view, container.image) is None
    )


def _has_pulled(view: View, service: Service, digest: str) -> bool:
    tasks = view.find(Task, BY_SERVICE, service.id)
    ids = {each.revision_id for each in tasks if each.status.state in (TaskState.RUNNING, TaskState.COMPLETE)}
    revisions = (view.get(Revision, id) for id in ids)
    return any(each and each.spec.task.container.image_digest == digest for each in revisions)


def note_check(draft: Draft, now_ns: int) -> None:
    """Store that a check begins, so that no leader repeats it today."""
    draft.put(replace(get_cluster(draft), images_checked_ns=now_ns))


def changed_image(view: View, had: PlatformImages, has: PlatformImages) -> str:
    """Return the digest of an image that a tag `has` for some node, and that is not among those that it `had`.

    Unlike the digest of the whole list, it stays the same when an image for another platform is pushed.
    """
    nodes = list(view.all(Node))
    new = (digest for digest in has if digest not in had)
    return min((digest for digest in new if any(made_for(has[digest], node) for node in nodes)), default="")


def note_answers(
    draft: Draft, asked: Mapping[str, PulledTag], changed: Mapping[PulledTag, str], now_ns: int
) -> None:
    """Store what `changed_image` has found. A service without an answer, or that has changed since, stays as it is."""
    known = (each.newer_image for each in draft.all(Service) if each.newer_image)
    found_ns = {(each.image, each.digest): each.found_at_ns for each in known}
    for id, tag in pulled_tags(draft).items():
        service, digest = draft.get(Service, id), changed.get(tag)
        if service is None or digest is None or asked.get(id) != tag:
            continue
        image, newer = current_revision(draft, service).spec.task.container.image, service.newer_image
        if digest:
            newer = NewerImage(image, tag.digest, digest, found_ns.get((image, digest), now_ns))
        elif (
            newer and newer.instead_of == tag.digest
        ):  # else it stays, so that a rollback makes no second news
            newer = None
        draft.put(replace(service, newer_image=newer))


def forget_answers(draft: Draft) -> None:
    """Remove what the checks have found, when they are turned off."""
    for service in [each for each in draft.all(Service) if each.newer_image]:
        draft.put(replace(service, newer_image=None))


def image_news(view: View, now_ns: int) -> Iterator[ClusterProblem]:
    """Yield one piece of news for each digest that was found lately. These are sent once, and listed nowhere."""
    names = defaultdict[tuple[str, str], list[str]](list)
    for service in view.all(Service):
        newer = service.newer_image
        is_recent = (
            newer is not None and 0 <= now_ns - newer.found_at_ns < limits.problem_event_shown_s * 10**9
        )
        if newer and is_recent and newer_digest(service, current_revision(view, service).spec):
            names[newer.image, newer.digest].append(service.name)
    for (image, digest), services in sorted(names.items()):
        services.sort()
        yield ClusterProblem(
            f"{NEWS_KIND}:{image}:{digest}",
            NEWS_KIND,
            ProblemSeverity.ADVICE,
            f"{image} has a newer image",
            f"The new image is {digest[:19]}. The older image is used by {listed(services)}; Covey updates nothing "
            "by itself.",
            update_commands(image, services[:3])
            + ("; `covey service ls` has the others" if services[3:] else ""),
        )
