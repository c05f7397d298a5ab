"""A watch of errors lasts while its change may answer requests, and a stopped service proves nothing."""

import pytest
from msgspec.structs import replace

from cli.error_watch import lasting_watches, most_telling
from cli.show.release_verdict import verdict_of
from covey.client.views import ServiceDetail
from covey.model.objects import ErrorWatch, Meta, Release, Service, StoredFile, Task, TaskStatus
from covey.model.specs import FileReference, StoredFileSpec
from covey.model.stacks import NAMESPACE_LABEL, NewFile
from covey.model.states import TaskState
from covey.model.updates.error_limits import WatchOutcome
from manager.control.files.changes import update_file
from manager.control.services.changes import stop_service
from manager.releases.stacks import stored_history
from tests.support.planners.stack_file import STACK
from tests.support.stacks.stack_clusters import FailingStack, WatchedShop, keep_starting, push


@pytest.fixture
def shop() -> WatchedShop:
    shop = WatchedShop()
    shop.checked = False  # minutes pass, and `test_error_watches` checks the planners' invariants
    return shop


def last(shop: WatchedShop) -> Release:
    return stored_history(shop.tables, STACK)[-1]


def crash_at_start(shop: WatchedShop) -> None:
    """Let all tasks with the image `crash` fail."""
    names = {f"svc-{name}": name for name in ("web", "nginx", "worker", "migrate")}
    shop.fails = lambda task: (
        TaskState.FAILED
        if task.revision_id == shop.service(task.service_id).revision_id
        and shop.image(names.get(task.service_id, "db")) == "crash"
        else None
    )


def give_secret(shop: WatchedShop, name: str) -> None:
    spec = shop.file.services[name]
    container = replace(spec.task.container, secrets=(FileReference("key", "key"),))
    shop.file.services[name] = replace(spec, task=replace(spec.task, container=container))
    key = NewFile(StoredFileSpec(name="key", labels={NAMESPACE_LABEL: STACK}), b"1")
    shop.file.deploy(replace(shop.file.wanted(), files=(key,)))
    shop.serve(70)


def update_secret(shop: WatchedShop) -> None:
    (key,) = shop.tables.all(StoredFile)
    shop.write(
        lambda draft: update_file(draft, key.id, key.meta.version, key.spec, b"2", shop.rng, shop.now_ns())
    )


@pytest.mark.parametrize("seconds", [0, 12])
@pytest.mark.parametrize("act", ["restart", "secret"])
@pytest.mark.parametrize("name", ["web", "nginx"])
@pytest.mark.parametrize("by_pipeline", [False, True])
def test_new_tasks_of_the_same_version_keep_the_watch(
    shop: WatchedShop, name: str, act: str, seconds: int, by_pipeline: bool
) -> None:
    give_secret(shop, name)
    if by_pipeline:
        push(shop, name, "bad")
    else:
        shop.deploy(**{name: "image=bad"})
    shop.serve(seconds)
    number = shop.revision(f"svc-{name}").number
    if act == "restart":
        shop.update(f"svc-{name}", lambda spec: spec, force=True)
    else:
        update_secret(shop)
    assert shop.revision(f"svc-{name}").restart_generation > number
    shop.serve(60)
    assert (shop.outcomes[1].split()[1], shop.image(name)) == ("failed", "web:1")
    assert shop.revision(f"svc-{name}").spec.task.container.secrets[0].version == 1 + (act == "secret")


def test_a_good_release_succeeds_despite_a_restart(shop: WatchedShop) -> None:
    shop.deploy(web="image=web:2")
    shop.update("svc-web", lambda spec: spec, force=True)
    shop.serve(90)
    assert (shop.watch.outcome, shop.outcomes) == (WatchOutcome.PASSED, ["deploy succeeded"])


def test_a_restart_keeps_the_stored_rollback() -> None:
    stack = FailingStack()
    stack.deploy(web="image=bad")
    stack.update("svc-web", lambda spec: spec, force=True)
    stack.run(15, step_ms=250)
    assert (stack.images["web"], stack.release(3).restores) == ("web:1", 1)


@pytest.mark.parametrize("name", ["web", "nginx"])
def test_a_release_that_crashes_at_its_start_is_rolled_back(shop: WatchedShop, name: str) -> None:
    crash_at_start(shop)
    shop.deploy(**{name: "image=crash"})
    shop.serve(50, lambda: shop.image(name) == "crash")
    assert (shop.outcomes, shop.image(name)) == (["deploy failed", "rollback succeeded"], "web:1")
    reason = stored_history(shop.tables, STACK)[1].reason
    assert reason.startswith(f"{name}: ")
    assert "with a server error" in reason


def test_a_worker_that_crashes_does_not_shield_a_faulty_web(shop: WatchedShop) -> None:
    shop.deploy(worker="replicas=3")
    shop.serve(70)
    crash_at_start(shop)
    shop.deploy(web="image=bad", worker="image=crash")
    shop.serve(50)
    assert (shop.outcomes[1], shop.image("web"), shop.image("worker")) == ("deploy failed", "web:1", "web:1")


def test_an_image_of_a_pipeline_that_crashes_is_rolled_back(shop: WatchedShop) -> None:
    crash_at_start(shop)
    push(shop, "web", "crash")
    shop.serve(50, lambda: shop.image("web") == "crash")
    assert (shop.outcomes[0], shop.image("web")) == ("image_change failed", "web:1")


def test_a_failed_job_alone_is_not_judged(shop: WatchedShop) -> None:
    crash_at_start(shop)
    shop.deploy(migrate="image=crash")
    shop.serve(90, lambda: shop.outcomes == ["deploy failed"])
    assert (shop.watch.outcome, shop.outcomes) == (WatchOutcome.CANCELLED, ["deploy failed"])


def test_a_stop_during_the_rollout_abandons_the_release(shop: WatchedShop) -> None:
    shop.deploy(web="image=web:2")
    keep_starting(shop, 5)
    shop.write(lambda draft: stop_service(draft, "svc-web"))
    shop.serve(3)
    assert (shop.outcomes, shop.watch.outcome) == (["deploy abandoned"], WatchOutcome.CANCELLED)
    verdict = verdict_of(stored_history(shop.tables, STACK), 2, ())
    assert verdict.is_good is False
    assert verdict.text.endswith("was abandoned: web: it was stopped during its rollout.")


def test_a_deploy_to_a_stopped_service_is_marked(shop: WatchedShop) -> None:
    shop.deploy(worker="image=web:1")
    shop.serve(70)
    shop.write(lambda draft: stop_service(draft, "svc-worker"))
    shop.serve(3)
    shop.deploy(worker="image=crash")
    shop.serve(70)
    assert (shop.outcomes[1], last(shop).not_judged) == (
        "deploy succeeded",
        "it has not run in worker (stopped)",
    )


def test_a_first_start_is_not_why_nothing_was_judged(shop: WatchedShop) -> None:
    shop.deploy(web="image=web:2")
    keep_starting(shop, 8, requests=0)
    shop.serve(90, requests=0)
    assert last(shop).not_judged == "there were too few requests (it takes 40)"


def test_a_command_that_stops_waiting_names_the_watches_that_go_on() -> None:
    opened = ErrorWatch(release=2)
    passed = replace(opened, outcome=WatchOutcome.PASSED)
    now = {"web": opened, "api": passed, "db": None}
    services = [ServiceDetail(Service(id=name, name=name, error_watch=watch)) for name, watch in now.items()]
    assert lasting_watches({"web": opened, "api": opened}, services) == [
        "release 2 is rolled back if the routes of web answer with too many errors"
    ]


def test_a_failed_watch_shows_the_output_of_the_last_crash_and_not_of_its_successor() -> None:
    states = (TaskState.SHUTDOWN, TaskState.FAILED, TaskState.FAILED, TaskState.RUNNING)
    tasks = [
        Task(str(at), meta=Meta(created_at_ns=at), status=TaskStatus(state=each))
        for at, each in enumerate(states)
    ]
    assert most_telling(tasks).id == "2"
    assert most_telling([tasks[3], tasks[0]]).id == "3"
