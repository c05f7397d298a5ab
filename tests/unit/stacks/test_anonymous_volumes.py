"""The anonymous volumes of a Compose project pass from task to task, and those of a stack do not."""

from random import Random
from typing import NoReturn
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from covey.errors import NotFound
from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Cluster
from covey.model.project_data import FIRST_GENERATION, GENERATION_LABEL, with_label
from covey.model.specs import Canary, Mount, ServiceMode, ServiceSpec
from covey.model.stacks import StackMaker
from covey.model.states import MountKind, ServiceModeKind
from covey.v1 import control_pb2 as pb
from covey.v1 import specs_pb2
from covey.wire.codec import to_message
from covey.wire.method import Caller, Role
from manager.control.services.changes import stop_service
from manager.control.services.spec_checker import SpecChecker
from manager.control.stacks.deploy import _StackWriter
from manager.control.stacks.stack_server import StackServer
from manager.releases.stacks import services_of
from manager.store.draft import Draft
from manager.store.store import Store
from tests.fakes.fake_log import FakeLog
from tests.support.planners.data_cluster import with_constraints, with_mounts
from tests.support.stacks.stack_store import CACHE, DB, StoreWithDatabase, service

CHANGED = with_mounts(service("db", "web:2"), CACHE)


@pytest.fixture
def new() -> StoreWithDatabase:
    project = StoreWithDatabase()
    assert not project.up().warnings
    return project


@pytest.fixture
def old() -> StoreWithDatabase:
    """A project that was deployed by release 0.3.0, which named no volumes."""
    project = StoreWithDatabase()
    with patch.object(_StackWriter, "_with_named_volumes", lambda _, spec, __: spec):
        project.up()
    assert not project.kept
    return project


def test_each_slot_of_this_service_has_its_own_volumes(new: StoreWithDatabase) -> None:
    assert sorted(new.kept) == ["/cache", "/data"]
    assert len(set(new.kept.values())) == 2
    assert all(each.endswith("-{{.Service.ID}}-{{.Task.Slot}}") for each in new.kept.values())


def test_a_deploy_of_the_same_files_writes_nothing(new: StoreWithDatabase) -> None:
    index = new.tables.index
    new.up()
    assert new.tables.index == index


@pytest.mark.parametrize("declared", [("/data",), None])
def test_changed_settings_keep_the_volumes_even_if_the_image_cannot_be_read(
    new: StoreWithDatabase, declared: tuple[str, ...] | None
) -> None:
    before = new.kept
    assert new.replaces(CHANGED, declared)
    assert new.kept == before
    assert not new.replaces(with_label(CHANGED, "a", "b"))
    new.up(with_label(CHANGED, GENERATION_LABEL, FIRST_GENERATION))
    assert new.kept == before


def test_another_generation_has_new_volumes_that_then_stay(new: StoreWithDatabase) -> None:
    before = new.kept
    assert new.replaces(with_label(DB, GENERATION_LABEL, "x"))
    after = new.kept
    assert after.keys() == before.keys()
    assert not set(after.values()) & set(before.values())
    assert not new.replaces()
    assert new.kept == after


def test_a_mount_of_the_files_takes_the_place_of_the_images_volume(new: StoreWithDatabase) -> None:
    new.up(with_mounts(DB, Mount(MountKind.VOLUME, "shop_data", "/data")))
    assert not new.kept


def test_odd_paths_of_an_image_are_left_to_its_containers() -> None:
    project = StoreWithDatabase()
    project.up(service("db"), ("/", "/a/../b", "/{{x", "rel", "/ü b", "/rel/"))
    assert sorted(project.kept) == ["/rel", "/ü b"]


def test_an_old_project_keeps_its_tasks_while_nothing_changes(old: StoreWithDatabase) -> None:
    revision_id = services_of(old.tables, "shop")["shop_db"].revision_id
    old.up()
    assert services_of(old.tables, "shop")["shop_db"].revision_id == revision_id
    assert not old.replaces(replace(DB, mode=ServiceMode(replicas=2)))
    assert GENERATION_LABEL not in old.spec("db").labels, "so that commands go on warning"


@pytest.mark.parametrize(
    "spec",
    [CHANGED, with_constraints(DB, "node.role==worker"), with_label(DB, GENERATION_LABEL, FIRST_GENERATION)],
)
def test_an_old_project_gets_lasting_volumes_with_its_next_tasks(
    old: StoreWithDatabase, spec: ServiceSpec
) -> None:
    assert old.replaces(spec), "the plan says so, and `up` asks"
    assert sorted(old.kept) == ["/cache", "/data"]


def test_an_old_project_that_is_stopped_has_nothing_to_lose(old: StoreWithDatabase) -> None:
    draft = Draft(old.tables)
    stop_service(draft, services_of(draft, "shop")["shop_db"].id)
    old.tables.commit(draft.transaction())
    old.up()
    assert sorted(old.kept) == ["/cache", "/data"]


def test_canaries_stay_possible_and_the_volumes_return_without_them(new: StoreWithDatabase) -> None:
    before = new.kept
    (warning,) = new.up(replace(DB, canary=Canary(1))).warnings
    assert "without the files in /cache, /data" in warning
    assert "canaries" in warning
    assert not new.kept
    new.up(CHANGED)
    assert new.kept == before


def test_a_job_is_left_alone() -> None:
    project = StoreWithDatabase()
    job = replace(DB, mode=ServiceMode(ServiceModeKind.REPLICATED_JOB, total_completions=1, max_concurrent=1))
    assert not project.up(job).warnings
    assert not project.kept
    assert GENERATION_LABEL not in project.spec("db").labels, "any change would run it again"


def test_a_stack_keeps_the_meaning_of_swarm_and_warns_when_tasks_begin() -> None:
    project = StoreWithDatabase()
    for spec, warns in ((DB, True), (DB, False), (CHANGED, True)):
        warnings = project.up(spec, maker=StackMaker.STACK).warnings
        assert ["without the files in /cache, /data" in each for each in warnings] == [True] * warns
        assert project.spec("db").task.container.mounts == (CACHE,)


@pytest.mark.anyio
@pytest.mark.parametrize("resolve", [pb.RESOLVE_IMAGES_ALWAYS, pb.RESOLVE_IMAGES_NEVER])
async def test_the_warnings_give_the_error_of_a_registry_once(resolve: pb.ResolveImages) -> None:
    async def ask(*_: object) -> NoReturn:
        raise NotFound("image docker.io/library/web:2: no such tag")

    store = await Store.start(FakeLog())
    await store.update(lambda draft: draft.put(Cluster(id="c", feature_level=FEATURE_LEVEL)))
    server = StackServer(store, Random(1), SpecChecker(store, ask), "", ask)
    spec = to_message(replace(CHANGED, task=replace(CHANGED.task, networks=())), specs_pb2.ServiceSpec)
    request = pb.DeployStackRequest(name="shop", services=[spec], by_compose=True, resolve_images=resolve)
    said = "\n".join((await server._deploy_stack(request, Caller(Role.LOCAL))).warnings)
    await store.close()
    assert "cannot read which volumes" in said
    assert said.count("no such tag") == 1
