"""The advice for a failed release."""

import pytest

from covey.cli.show.stack_rollbacks import mixed_releases_text
from covey.cli.show.stacks import summary_text
from covey.client.views import ServiceDetail
from covey.model.objects import Service
from covey.wire.codec import from_message
from gateway.dashboard.pages.problems import card_advice
from manager.control.diagnostics.service_summary import advice
from manager.control.services.details import service_detail
from manager.scheduler.feasibility import Feasibility
from tests.support.planners.problems import problems_of
from tests.support.planners.scenario import World
from tests.unit.stacks.test_deploy_order import JOB, failed
from tests.unit.stacks.test_deploy_order import update as restart
from tests.unit.stacks.test_releases import roll_back, started, update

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
    restart(world, force=True)
    assert not [each for each in problems_of(world) if each.service]
