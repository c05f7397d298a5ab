"""Which tags the leader asks about, and what people are told."""

import asyncio
import json
from collections.abc import Callable
from typing import Any, cast

import pytest
from msgspec.structs import replace

from covey.errors import NotFound, Unavailable
from covey.model.images.newer_images import CHECKS_VARIABLE, newer_image_note
from covey.model.images.platforms import listed_images
from covey.model.images.reference import Reference
from covey.model.objects import Node, Service
from covey.model.specs import ContainerSpec, Platform, ServiceSpec, TaskSpec
from covey.model.stacks import IMAGE_LABEL
from covey.model.states import PullPolicy, TaskState
from covey.model.updates.stable_revision import current_revision
from manager.images import tag_checks
from manager.images.runner.tag_checker import TagChecker
from manager.images.tag_checks import PlatformImages
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.store import Store
from tests.support.planners.notified_cluster import HOOK, NotifiedCluster

OLD, NEW, NEWEST = (f"sha256:{digit * 64}" for digit in "123")
IMAGE, DAY_MS = "registry.test/web:1", 86_400_000
TOLD = [f"{IMAGE} has a newer image"]


def web(name: str = "web", **container: Any) -> ServiceSpec:
    return ServiceSpec(
        name, task=TaskSpec(replace(ContainerSpec(image=IMAGE, image_digest=OLD), **container))
    )


class CheckedCluster(NotifiedCluster):
    def __init__(self, *specs: ServiceSpec) -> None:
        super().__init__()
        self.invented = lambda: list(tag_checks.image_news(self.tables, self.now_ns()))
        self.ids = [self.create(each) for each in specs]
        self.run(1)

    def next_day(self, digest: str) -> list[str]:
        """A day later, the registry answers so, or with "" not at all. Returns the messages that follow."""
        self.now_ms += DAY_MS
        asked = tag_checks.pulled_tags(self.tables)
        digests = {each: "" if digest == each.digest else digest for each in asked.values() if digest}
        self.write(lambda draft: tag_checks.note_answers(draft, asked, digests, self.now_ns()))
        return self.watch(150, plans=False)

    def notes(self) -> list[str]:
        services = self.tables.all(Service)
        return [n for e in services if (n := newer_image_note(e, current_revision(self.tables, e).spec))]

    def give(self, digest: str) -> None:
        self.update(self.ids[0], lambda _spec: web(image_digest=digest))
        self.run(15)


def test_each_new_digest_is_one_message_for_all_its_services_and_no_problem() -> None:
    cluster = CheckedCluster(web(), web("api"))
    assert cluster.next_day(OLD) + cluster.notes() == []
    assert cluster.next_day(NEW) == TOLD
    (message,) = cluster.got[HOOK]
    assert message.kind == "info"
    assert (
        f"`covey service update --image {IMAGE} api`, `covey service update --image {IMAGE} web`"
        in message.body
    )
    cluster.elect()
    cluster.now_ms += DAY_MS * 3 // 4
    assert (
        cluster.watch(150, plans=False) + cluster.next_day(NEW) + cluster.next_day("") + cluster.next_day(NEW)
        == []
    )
    assert len(cluster.notes()) == 2
    assert cluster.next_day(NEWEST) == TOLD
    assert cluster.next_day(OLD) + cluster.notes() == []


def test_an_update_ends_the_note_at_once_and_its_rollback_is_no_news() -> None:
    cluster = CheckedCluster(web())
    assert cluster.next_day(NEW) == TOLD
    cluster.give(NEW)
    assert cluster.notes() + cluster.next_day(NEW) == []
    cluster.give(OLD)
    assert cluster.next_day(NEW) == []
    assert cluster.notes() == [f"{TOLD[0]}; `covey service update --image {IMAGE} web` applies it"]
    cluster.give(NEWEST)
    assert cluster.notes() == []


def index(**digits: str) -> PlatformImages:
    """Read a list of manifests that has, for each architecture, the image whose digest repeats a digit."""
    entries = [
        {"digest": f"sha256:{digit * 64}", "platform": {"os": "linux", "architecture": name}}
        for name, digit in digits.items()
    ]
    return listed_images(json.dumps({"manifests": entries}).encode())


def make_nodes_amd64(draft: Draft) -> None:
    for node in list(draft.all(Node)):
        draft.put(replace(node, description=replace(node.description, platform=Platform("linux", "x86_64"))))


class AskedRegistry:
    """The leader's checker, the store as it needs it, and a registry in which the service's digest stands for `had`."""

    def __init__(self, had: PlatformImages | Exception) -> None:
        self.cluster = CheckedCluster(web())
        self.cluster.write(make_nodes_amd64)
        self.digests, self.asked = {OLD: had}, list[str]()
        self.checker = TagChecker(cast("Store", self), self.ask_tag, self.ask_digest)

    def __getattr__(self, name: str) -> Any:
        return getattr(self.cluster.tables, name)

    async def update(self, change: Callable[[Draft], None]) -> None:
        self.cluster.write(change)

    async def ask_tag(self, _image: Reference, _auth: object) -> str:
        return list(self.digests)[-1]

    async def ask_digest(self, image: Reference, _auth: object) -> PlatformImages:
        self.asked.append(image.digest)
        if isinstance(found := self.digests[image.digest], Exception):
            raise found
        return found

    def next_day(self, pushed: PlatformImages | None = None) -> list[str]:
        if pushed:
            self.digests[f"sha256:{str(len(self.digests) + 1) * 64}"] = pushed
        self.cluster.now_ms += DAY_MS
        asyncio.run(self.checker.check_if_due(self.cluster.now_ns()))
        return self.cluster.watch(150, plans=False)


def test_a_push_for_another_platform_is_no_news(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(CHECKS_VARIABLE, raising=False)
    registry = AskedRegistry(index(amd64="a", s390x="b"))
    assert registry.next_day() + registry.asked == []
    assert registry.next_day(index(amd64="a", s390x="c")) + registry.next_day() == []
    assert (registry.cluster.notes(), registry.asked) == ([], [NEW, OLD])
    assert registry.next_day(index(amd64="d", s390x="c")) == TOLD
    assert registry.next_day(index(amd64="d", s390x="e")) == []
    assert len(registry.cluster.notes()) == 1


@pytest.mark.parametrize(
    ("had", "has", "told"),
    [
        (index(amd64="a"), index(s390x="b"), []),
        (index(amd64="a"), {NEW: (Platform("linux", "s390x"),)}, []),
        (index(amd64="a"), index(amd64="a", unknown="b"), []),
        ({OLD: ()}, index(amd64="1", s390x="b"), []),
        ({OLD: ()}, {NEW: ()}, TOLD),
        (NotFound("gone"), index(amd64="a"), TOLD),
        (Unavailable("down"), index(amd64="a"), []),
    ],
    ids=["not yet pushed", "single for another", "attestation", "wrapped", "single", "deleted", "no answer"],
)
def test_what_counts_as_a_newer_image(
    had: PlatformImages | Exception, has: PlatformImages, told: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv(CHECKS_VARIABLE, raising=False)
    assert AskedRegistry(had).next_day(has) == told


def test_an_answer_about_a_service_that_has_changed_meanwhile_is_dropped() -> None:
    cluster = CheckedCluster(web())
    asked = tag_checks.pulled_tags(cluster.tables)
    cluster.give(NEWEST)
    cluster.write(lambda draft: tag_checks.note_answers(draft, asked, {asked[cluster.ids[0]]: NEW}, 1))
    assert cluster.notes() == []


@pytest.mark.parametrize(
    "spec",
    [
        web(image=f"{IMAGE}@{OLD}"),
        replace(web(), labels={IMAGE_LABEL: f"{IMAGE}@{OLD}"}),
        web(image_digest=""),
        web(image_from_cluster=True),
        web(pull=PullPolicy.NEVER),
    ],
    ids=["pinned", "pinned by a file", "unresolved", "kept", "never pulled"],
)
def test_no_registry_is_asked_about_an_image_that_follows_none_of_its_tags(spec: ServiceSpec) -> None:
    cluster = CheckedCluster(replace(web("other"), labels={IMAGE_LABEL: IMAGE}))
    cluster.checked = False  # the cluster has no such image
    cluster.create(spec)
    cluster.run(1)
    assert list(tag_checks.pulled_tags(cluster.tables)) == cluster.ids


def test_no_registry_is_asked_before_a_task_has_pulled_the_image() -> None:
    cluster = CheckedCluster()
    cluster.holds = lambda _task, state: state is TaskState.READY
    cluster.create(web())
    cluster.run(1)
    assert tag_checks.pulled_tags(cluster.tables) == {}


def test_a_check_is_due_once_a_day_and_when_the_setting_was_off() -> None:
    cluster = CheckedCluster(web())
    cluster.next_day(NEW)
    cluster.write(lambda draft: tag_checks.note_check(draft, cluster.now_ns()))
    stored = get_cluster(cluster.tables)
    due = [tag_checks.is_due(stored, cluster.now_ns() + hours * 3_600 * 10**9) for hours in (0, 23, 24, -24)]
    assert due == [False, False, True, True]
    assert [tag_checks.is_checking(stored, by_default=each) for each in (True, False)] == [True, False]
    assert not tag_checks.is_checking(replace(stored, is_paused=True), by_default=True)
    assert not tag_checks.is_checking(replace(stored, feature_level=8), by_default=True)
    cluster.configure(image_checks=False)
    cluster.configure()  # as an older client would
    assert not tag_checks.is_checking(get_cluster(cluster.tables), by_default=True)
    assert cluster.notes() == []
    cluster.configure(image_checks=True)
    assert tag_checks.is_checking(get_cluster(cluster.tables), by_default=False)
    assert tag_checks.is_due(get_cluster(cluster.tables), cluster.now_ns())
