"""The advice for a failed release."""

import pytest
from msgspec.structs import replace

from cli.show.stack_rollbacks import mixed_releases_text
from cli.show.stacks import summary_text
from covey.client.views import ServiceDetail
from covey.model.objects import Service
from covey.model.states import ReleaseOutcome
from covey.wire.codec import from_message
from covey.wording.releases import target_text
from gateway.dashboard.pages.problems import card_advice
from manager.control.diagnostics.service_summary import advice
from manager.control.services.details import service_detail
from manager.scheduler.feasibility import Feasibility
from tests.support.planners.problems import problems_of
from tests.support.planners.scenario import World
from tests.support.stacks.release_scenarios import (
    JOB,
    failed,
    history,
    roll_back,
    started,
    update,
    update_app,
)

BACK = "`covey stack rollback stack`"


def output(world: World) -> str:
    """Return what a deploy prints at its end."""
    details = [
        from_message(service_detail(world.tables, e), ServiceDetail) for e in world.tables.all(Service)
    ]
    statuses = {each.service.name: each.service.update_status for each in details}
    missing = {name: each.message for name, each in statuses.items() if each.state.paused}
    return summary_text("stack", details, missing) + mixed_releases_text("stack", details)


def why(world: World) -> str:
    return advice(world.service("svc-app"), world.revision("svc-app"), [], Feasibility([], {}))[0]


@pytest.mark.parametrize("more", ["", "; worker image=w:2", "; worker image=app:bad"])
def test_a_failed_release_gets_one_piece_of_advice(more: str) -> None:
    world = started()
    world.play(f"deploy app image=app:bad{more}\nrun 3s")
    said = output(world)
    assert ("update paused" in said, said.count(BACK), said.count("`covey ")) == (True, 1, 1)
    assert why(world).startswith(f"go back with {BACK}")
    assert_advised_once(world)


def test_a_release_that_fails_without_a_paused_update_gets_advice() -> None:
    world = started()
    world.play("deploy app image=app:2; worker image=w:2\nrun 4s")
    details = [
        from_message(service_detail(world.tables, e), ServiceDetail) for e in world.tables.all(Service)
    ]
    release = history(world)[-1]
    assert not mixed_releases_text("stack", details, release)
    entries = tuple(replace(each, outcome=ReleaseOutcome.FAILED) for each in release.services)
    release = replace(release, services=entries)
    assert BACK in mixed_releases_text("stack", details, release)
    renamed = mixed_releases_text("stack", [], replace(release, pruned=("old",)))
    assert ("the earlier files with --prune" in renamed, BACK in renamed) == (True, False)


def assert_advised_once(world: World) -> None:
    first, *others = problems = [each for each in problems_of(world) if each.service]
    assert first.remedy.startswith(f"go back with {BACK}")
    assert not [each for each in others if BACK in each.text]
    assert not [each for each in problems if "covey service update" in each.text + each.detail]
    cards = [card_advice(each, [why(world)]) for each in problems]
    assert [BACK in "".join(each) for each in cards] == [True, *[False] * len(others)]


def test_a_failed_migration_gets_that_advice_and_is_no_problem_after_it() -> None:
    world = failed()
    assert_advised_once(world)
    assert (why(world).startswith(f"go back with {BACK}"), output(world).count(BACK)) == (True, 1)
    assert "covey service update" not in output(world)
    roll_back(world)
    assert not [each for each in problems_of(world) if each.service]


def test_a_failed_update_outside_a_deploy_keeps_the_advice_for_its_service() -> None:
    world = started()
    world.play("deploy app image=app:2\nrun 3s")
    update(world, "app", "image=app:bad")
    for said in (output(world), why(world)):
        assert ("`covey service rollback app`" in said, BACK in said) == (True, False)


def test_a_failed_job_that_holds_nothing_gets_that_advice_too() -> None:
    world = started()
    world.play(f"deploy app image=app:2; job image=app:bad {JOB}\nrun 5s")
    (problem,) = (each for each in problems_of(world) if each.service)
    assert problem.remedy.startswith(f"go back with {BACK}")


def test_the_warning_of_an_automatic_rollback_ends_as_it_says() -> None:
    world = started("action=rollback")
    world.play("deploy app image=app:bad\nrun 5s")
    (problem,) = (each for each in problems_of(world) if each.service)
    assert ("`covey service restart app`" in problem.remedy, "revision" in problem.text) == (True, False)
    update_app(world, force=True)
    assert not [each for each in problems_of(world) if each.service]


def test_a_rollback_that_skips_everything_names_the_one_that_works() -> None:
    world = started()
    update(world, "app", "image=app:2")
    assert target_text(history(world)[:1], 0, 0).startswith("Target: none.")
    done = roll_back(world)
    said = "\n".join(done.notes)
    assert (done.skipped, "service rm" in said) == (("app", "worker"), False)
    assert "`covey stack rollback --to 1 stack` returns app" in said
    roll_back(world, to=1)
    assert not roll_back(world).skipped, "a repetition is no failure"


def test_a_rollback_that_finds_a_service_back_has_not_failed() -> None:
    world = started("action=rollback")
    world.play(f"deploy app image=app:bad; job image=j:1 {JOB}\nrun 5s")
    assert not roll_back(world).skipped


@pytest.mark.parametrize(("more", "is_risk"), [("", False), ("; worker image=w:2", True)])
def test_failed_deploys_that_left_nothing_are_no_risk(more: str, is_risk: bool) -> None:
    world = started("action=rollback")
    world.play(f"deploy app image=app:bad{more}\nrun 5s\n" * 3 + "deploy app image=app:2\nrun 5s")
    assert bool(roll_back(world).risks) == is_risk


def test_a_failed_rollback_is_one_problem_and_is_not_to_be_rolled_back() -> None:
    world = started("action=rollback")
    world.play("break app:1\ndeploy app image=app:bad\nrun 20s")
    (problem,) = (each for each in problems_of(world) if each.service)
    for said in (problem.remedy, why(world)):
        assert said.startswith("the earlier version fails too")


def test_a_summary_has_no_advice_for_an_update_that_is_no_longer_paused() -> None:
    said = summary_text("s", [], {"web": "paused; `covey service update web` continues it"})
    assert said.endswith("1 of 1 services of stack s are not in their desired state:\n  web: paused")
