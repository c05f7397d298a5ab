"""Until a promotion, the stable revision is the service. With the real requests and planners."""

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from cli.show.service_convergence import ConvergeGoal
from covey import limits
from covey.errors import AlreadyExists, FailedPrecondition, ResourceExhausted
from covey.model.objects import StoredFile, Task
from covey.model.services.autoscaling import with_replicas
from covey.model.specs import (
    ContainerSpec,
    Dependency,
    EndpointSpec,
    NetworkAttachmentSpec,
    PortConfig,
    RestartPolicy,
    ServiceSpec,
    TaskSpec,
    UpdateConfig,
    files_of,
)
from covey.model.states import (
    Availability,
    FailureAction,
    PublishMode,
    RestartCondition,
    TaskState,
    UpdateState,
)
from covey.parse.canary import canary
from covey.wording.tasks import ports_and_routes
from manager.control.files.changes import remove_file
from manager.orchestrator.revisions import adopt, next_revision
from manager.store.draft import Draft
from tests.support.planners.earlier_data import upgrade_from
from tests.support.planners.trial_cluster import BLUE_GREEN, TrialCluster, endpoint, gathered, with_image

OLD = ["8080->80", "old.test->80", "web.a", "www.a"]
NEW = ["9090->8000", "new.test->8000", "web.b"]


# --- ports, routes, names and number ---


@pytest.mark.parametrize("replicas", [1, 3, 5])
@pytest.mark.parametrize("by_itself", [False, True])
def test_the_candidate_gets_ports_routes_names_and_number_with_its_tasks(
    replicas: int, by_itself: bool
) -> None:
    shop = TrialCluster(BLUE_GREEN + ",promote=10s" * by_itself)
    old = shop.ids()
    shop.move_everything(replicas)
    assert (shop.reached(), shop.ids(), shop.images()) == (OLD, old, {"v1": 3, "v2*": replicas})
    detail = shop.detail()
    assert (detail.running, detail.desired, ports_and_routes(detail)) == (
        3,
        3,
        "*:8080->80/tcp, old.test->80",
    )
    assert "it keeps its ports, routes" in detail.service.update_status.message
    seen = set()
    shop.interfere = lambda: seen.add((tuple(shop.reached()), tuple(shop.served())))  # before each commit
    if not by_itself:
        shop.promote(0)
    shop.run(25)
    assert seen == {(tuple(OLD), ("v1",) * 3), (tuple(NEW), ("v2",) * replicas)}
    assert shop.images() == {"v2": replicas}


def test_a_rollback_leaves_the_old_side_as_it_was() -> None:
    shop = TrialCluster()
    old = shop.ids()
    shop.move_everything()
    shop.go_back()
    assert (shop.reached(), shop.ids(), shop.images()) == (OLD, old, {"v1": 3})


def test_the_stable_revision_has_what_changed_since_its_tasks_started() -> None:
    shop = TrialCluster()
    shop.ask(replace(with_replicas(shop.spec, 4), endpoint=endpoint(80, 8081)))
    shop.move_everything()
    assert (shop.reached()[0], shop.images()) == ("8081->80", {"v1": 4, "v2*": 1})
    shop.go_back()
    assert (shop.reached()[0], shop.images()) == ("8081->80", {"v1": 4})


def test_old_tasks_keep_their_restart_policy() -> None:
    shop = TrialCluster()
    never = RestartPolicy(condition=RestartCondition.NONE)
    shop.deploy("v2", task=replace(with_image(shop.spec, "v2").task, restart=never))
    shop.report(shop.tables.get(Task, min(shop.ids())), TaskState.FAILED)
    shop.run(10)
    assert shop.images() == {"v1": 3, "v2*": 3}


@pytest.mark.parametrize(
    "wanted",
    [endpoint(1, 8080, "x.test"), endpoint(1, 9090, "x.test"), endpoint(1, 1), endpoint(1, 1, "new.test")],
)
def test_nobody_takes_a_port_or_route_of_either_side(wanted: EndpointSpec) -> None:
    shop = TrialCluster()
    shop.move_everything()
    with pytest.raises(
        (ResourceExhausted, AlreadyExists), match="by service web, at least until its canaries"
    ):
        shop.add(ServiceSpec("other", task=TaskSpec(ContainerSpec(image="x")), endpoint=wanted))


def test_the_secret_of_a_stopped_stable_side_cannot_be_removed() -> None:
    shop = TrialCluster()
    shop.deploy("v2", task=replace(shop.spec.task, container=ContainerSpec(image="v2")))
    shop.stop(shop.id)
    shop.run(5)
    (file,) = shop.tables.all(StoredFile)
    with pytest.raises(FailedPrecondition, match="is used by service web"):
        shop.write(lambda draft: remove_file(draft, file.id))


def test_a_canary_gets_a_port_of_its_host_that_the_old_tasks_lack() -> None:
    shop = TrialCluster("1")
    ports = (*shop.spec.endpoint.ports, PortConfig(target_port=9, publish_mode=PublishMode.HOST))
    shop.deploy("v2", endpoint=replace(shop.spec.endpoint, ports=ports))
    assert (shop.reached(), shop.images()) == (OLD, {"v1": 3, "v2*": 1})
    assert [port.target_port for port in shop.service(shop.id).ports if port.published_port] == [80, 9]


ON_HOST = EndpointSpec(
    ports=(PortConfig(target_port=80, published_port=8080, publish_mode=PublishMode.HOST),)
)


@pytest.mark.parametrize(
    ("settings", "wanted", "said"),
    [
        ("1", endpoint(8000), "a published port would send them requests at port 80, .*preview=web-next"),
        ("1", ON_HOST, "they need port 8080 of their hosts, .*; publish another port"),
        ("1,preview=www", endpoint(80), "www is a name of the old tasks; use preview=web-next"),
    ],
)
def test_what_cannot_run_beside_the_old_tasks_is_refused(
    settings: str, wanted: EndpointSpec, said: str
) -> None:
    shop = TrialCluster()
    task = replace(with_image(shop.spec, "v2").task, networks=(NetworkAttachmentSpec("net-a"),))
    with pytest.raises(FailedPrecondition, match=said + r".*--update-canary 0"):
        shop.deploy("v2", task=task, endpoint=wanted, canary=canary(settings))
    assert shop.revision(shop.id).number == 1


# --- scaling and stopping ---


@pytest.mark.parametrize("replicas", [1, 5])
@pytest.mark.parametrize(("end", "image"), [(TrialCluster.promote, "v2"), (TrialCluster.go_back, "v1")])
def test_a_scale_acts_at_once_and_outlasts_the_trial(
    replicas: int, end: Callable[[TrialCluster], None], image: str
) -> None:
    shop = TrialCluster()
    shop.move_everything(1)
    shop.ask(with_replicas(shop.spec, replicas), 0, scale=True)
    assert replicas < 3 or not shop.has_converged(ConvergeGoal.TASKS)
    shop.run(3)
    assert (shop.images(), shop.reached()) == ({"v1": replicas, "v2*": replicas}, OLD)
    assert shop.has_converged(ConvergeGoal.TASKS)
    end(shop)
    assert shop.images() == {image: replicas}


def test_asking_for_the_candidate_again_is_no_scale() -> None:
    shop = TrialCluster()
    shop.move_everything(1)
    before = shop.service(shop.id)
    shop.ask(shop.spec)
    assert (shop.service(shop.id), shop.images()) == (before, {"v1": 3, "v2*": 1})


def test_a_scale_to_0_stops_both_sides_and_promotes_nothing() -> None:
    shop = TrialCluster("1,promote=10s")
    shop.deploy("v2", 2)
    shop.scale_to(0)
    shop.run(60)
    assert (shop.images(), shop.has_converged(ConvergeGoal.TASKS)) == ({}, True)
    shop.scale_to(2)
    assert shop.images() == {"v1": 2, "v2*": 1}


def test_a_stopped_service_comes_back_with_both_sides() -> None:
    shop = TrialCluster()
    shop.move_everything()
    shop.stop(shop.id)
    shop.run(5)
    assert shop.images() == {}
    shop.stop(shop.id, stopped=False)
    shop.run(10)
    assert (shop.images(), shop.reached()) == ({"v1": 3, "v2*": 1}, OLD)


# --- previews never serve ---


def test_a_drain_leaves_an_old_task_until_its_replacements_serve() -> None:
    shop = gathered()
    shop.holds = lambda task, state: state is TaskState.RUNNING
    shop.set_node("x", availability=Availability.DRAIN)
    shop.run(6)
    assert shop.served() == ["v1"]
    shop.holds = lambda task, state: False
    shop.run(6)
    assert (shop.served(), "x" in shop.spread(shop.id)) == (["v1"] * 3, False)


def test_previews_do_not_linger_and_let_no_old_task_linger() -> None:
    shop = gathered(endpoint=replace(endpoint(80), linger_ns=10 * 10**9))
    shop.run(20)
    shop.deploy("v3")
    assert not any(task.lingers for task in shop.tasks(shop.id))
    shop.holds = lambda task, state: state is TaskState.RUNNING
    shop.set_node("x", availability=Availability.DRAIN, deadline_s=0)
    shop.run(1)
    assert not any(task.lingers for task in shop.tasks(shop.id))


def test_a_preview_does_not_start_the_services_that_depend_on_it() -> None:
    shop = gathered()
    shop.holds = lambda task, state: task.service_id == shop.id and state is TaskState.RUNNING
    shop.set_node("x", availability=Availability.DRAIN, deadline_s=0)
    shop.run(1)
    user = shop.add(
        ServiceSpec("user", task=TaskSpec(ContainerSpec(image="x")), depends_on=(Dependency("web"),))
    )
    shop.run(5)
    assert (shop.images(), shop.running(user)) == ({"v2*": 3}, [])
    shop.holds = lambda task, state: False
    shop.run(5)
    assert shop.running(user)


# --- rollbacks ---


@pytest.mark.parametrize("how", ["by hand", "docker", "automatic"])
def test_a_rollback_passes_over_the_canaries_that_were_rejected(how: str) -> None:
    shop = TrialCluster("1", update=UpdateConfig(failure_action=FailureAction.ROLLBACK))
    for number in range(limits.revisions_kept_per_service + 2):
        shop.deploy(f"rejected{number}")
    shop.deploy("v3")
    if how == "automatic":
        shop.fails = lambda task: (
            TaskState.FAILED if shop.spec_of(task).task.container.image == "v3" else None
        )
    shop.promote(40)
    if how != "automatic":
        assert shop.images() == {"v3": 3}
        shop.go_back(*((shop.previous().number, True) if how == "docker" else ()))
    assert shop.images() == {"v1": 3}


def test_a_second_rollback_does_not_bring_the_canary_unless_it_is_named() -> None:
    shop = TrialCluster("1")
    shop.deploy("v2", 1)
    assert shop.previous().spec == with_replicas(with_image(shop.spec, "v1"), 3)
    shop.go_back()
    assert shop.previous() is None
    with pytest.raises(FailedPrecondition, match="apart from canaries that were never promoted"):
        shop.go_back()
    shop.go_back(2)
    assert shop.images() == {"v2": 3}


def test_a_promoted_revision_can_be_rolled_back_to() -> None:
    shop = TrialCluster("1")
    for image in ("v2", "v3"):
        shop.deploy(image)
        shop.scale_to(2 + len(shop.ids()) % 2)
        shop.promote()
    shop.go_back()
    assert set(shop.images()) == {"v2"}


# --- revocations and restarts ---


def test_a_revocation_begins_no_trial() -> None:
    shop = TrialCluster("1")
    shop.new_secret(b"new")
    shop.run(20)
    assert (shop.images(), shop.versions()) == ({"v1": 3}, {2})


@pytest.mark.parametrize(
    ("end", "images"), [(TrialCluster.promote, {"v2": 1}), (TrialCluster.go_back, {"v1": 3})]
)
def test_a_revocation_replaces_both_sides_in_turn_and_promotes_nothing(
    end: Callable[[TrialCluster], None], images: dict[str, int]
) -> None:
    shop = TrialCluster()
    shop.move_everything()
    shop.new_secret(b"new")
    for step in range(200):
        shop.run(0.1)
        assert (shop.reached(), shop.served()[:2]) == (OLD, ["v1", "v1"])
        assert shop.versions() == {2} or not shop.has_converged(ConvergeGoal.UPDATE)
        if step == 8:
            shop.new_leader()
    assert (shop.images(), shop.versions()) == ({"v1": 3, "v2*": 1}, {2})
    assert shop.has_converged(ConvergeGoal.UPDATE)
    end(shop)
    assert (shop.images(), shop.versions()) == (images, {2})


def test_a_revocation_reaches_the_old_tasks_while_a_canary_tries_the_new_data() -> None:
    shop = TrialCluster("1")
    shop.new_secret(b"new", revoke=False)
    shop.run(5)
    assert shop.versions() == {1, 2}
    shop.new_secret(None)
    shop.run(20)
    assert (shop.images(), shop.versions()) == ({"v1": 3, "v1*": 1}, {2})


def test_bad_new_data_pauses_the_replacement_of_the_old_tasks() -> None:
    shop = TrialCluster("1", update=UpdateConfig(failure_action=FailureAction.ROLLBACK))
    shop.deploy("v2")
    shop.fails = lambda task: TaskState.FAILED if files_of(shop.spec_of(task))[0].version == 2 else None
    shop.new_secret(b"bad")
    shop.run(30)
    assert (shop.service(shop.id).update_status.state, len(shop.ids()) >= 2) == (UpdateState.PAUSED, True)


def test_a_restart_replaces_both_sides_and_promotes_nothing() -> None:
    shop = TrialCluster()
    shop.move_everything()
    before = {task.id for task in shop.running(shop.id)}
    shop.ask(shop.spec, 20, force=True)
    assert (shop.images(), shop.reached()) == ({"v1": 3, "v2*": 1}, OLD)
    assert not before & {task.id for task in shop.running(shop.id)}


# --- upgrades ---


def _upgraded() -> TrialCluster:
    """Release 0.3.0 has tried v2 and then v3, with another port and two replicas. It stored only the stable revision."""
    shop = TrialCluster()
    shop.deploy("v2")
    upgrade_from(shop, 3)

    def update_as_released(draft: Draft) -> None:
        service, current = shop.service(shop.id), shop.revision(shop.id)
        spec = replace(with_replicas(with_image(current.spec, "v3"), 2), endpoint=endpoint(80, 9090))
        draft.put(revision := next_revision(service, current, spec, shop.rng))
        draft.put(adopt(service, current, revision))

    shop.write(update_as_released)
    upgrade_from(shop, 3)
    shop.run(5)
    assert (shop.images(), shop.reached()[0]) == ({"v1": 2, "v3*": 2}, "9090->80")
    return shop


def test_a_trial_of_the_last_release_keeps_its_ports_and_number_through_a_further_update() -> None:
    shop = _upgraded()
    shop.move_everything(4)
    assert (shop.images(), shop.reached()[0]) == ({"v1": 2, "v2*": 4}, "9090->80")


def test_an_update_can_give_a_trial_of_the_last_release_its_old_ports_back() -> None:
    shop = _upgraded()
    shop.ask(replace(shop.spec, endpoint=endpoint(80)))
    assert (shop.images(), shop.reached()) == ({"v1": 2, "v3*": 2}, OLD)


def test_the_candidates_of_the_last_release_count_as_not_promoted() -> None:
    shop = _upgraded()
    shop.go_back()
    with pytest.raises(FailedPrecondition, match="never promoted"):
        shop.go_back()
    shop = _upgraded()
    shop.promote()
    assert shop.previous().number == 1
    shop.go_back()
    assert shop.images() == {"v1": 2}
