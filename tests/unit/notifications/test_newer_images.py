"""Which tags the leader asks about, and what people are told."""

from typing import Any

import pytest
from msgspec.structs import replace

from covey.model.images.newer_images import newer_image_note
from covey.model.objects import Service
from covey.model.specs import ContainerSpec, ServiceSpec, TaskSpec
from covey.model.stacks import IMAGE_LABEL
from covey.model.states import PullPolicy, TaskState
from covey.model.updates.stable_revision import current_revision
from manager.images import tag_checks
from manager.store.lookup import get_cluster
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
        digests = {each.question: digest for each in asked.values() if digest}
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


def test_an_answer_about_a_service_that_has_changed_meanwhile_is_dropped() -> None:
    cluster = CheckedCluster(web())
    asked = tag_checks.pulled_tags(cluster.tables)
    cluster.give(NEWEST)
    cluster.write(
        lambda draft: tag_checks.note_answers(draft, asked, {asked[cluster.ids[0]].question: NEW}, 1)
    )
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
