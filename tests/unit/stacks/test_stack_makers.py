"""A stack belongs to the command that made it."""

import pytest
from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.model.objects import Network, StoredFile
from covey.model.specs import ServiceSpec
from covey.model.stacks import StackMaker, maker_of, with_maker
from manager.control.services import roll_back_service
from manager.control.stacks.deploy import WantedStack
from manager.control.stacks.makers import check_member
from manager.control.stacks.stack_server import with_maker_labels
from manager.releases.stacks import services_of
from manager.store.draft import Draft
from tests.support.stacks.stack_store import LABELS, StackStore, secret, service, stack

OTHER = {StackMaker.STACK: StackMaker.COMPOSE, StackMaker.COMPOSE: StackMaker.STACK}


def by(maker: StackMaker, *services: ServiceSpec, **others: object) -> WantedStack:
    return with_maker_labels(replace(stack(*services), maker=maker, **others))


@pytest.mark.parametrize("maker", StackMaker)
@pytest.mark.parametrize(
    "parts",
    [{"services": (service("web"),)}, {}, {"networks": (), "files": (secret(b"a"),)}],
    ids=["services", "only a network", "only a secret"],
)
def test_the_other_command_is_refused(maker: StackMaker, parts: dict[str, object]) -> None:
    world = StackStore()
    world.deploy(by(maker, **parts))
    with pytest.raises(FailedPrecondition, match=f"was made by `covey {maker.value}`.*--take-over"):
        world.deploy(by(OTHER[maker], service("db")))
    with pytest.raises(FailedPrecondition):
        check_member(world.tables, with_maker(LABELS, OTHER[maker]), with_maker(LABELS, maker))
    check_member(world.tables, with_maker(LABELS, maker))
    world.deploy(by(maker, service("db")))


@pytest.mark.parametrize("maker", StackMaker)
def test_all_of_a_stack_is_taken_over_and_no_rollback_undoes_that(maker: StackMaker) -> None:
    world = StackStore()
    world.deploy(by(OTHER[maker], service("web"), service("old"), files=(secret(b"a"),)))
    done = world.deploy(by(maker, service("web"), takes_over=True))
    assert not any(part.replaces_tasks for part in done.parts)
    web, draft = services_of(world.tables, "shop")["shop_web"], Draft(world.tables)
    roll_back_service(draft, web.id, web.meta.version, 0, world.rng, now_ns=2, with_replicas=True)
    world.tables.commit(draft.transaction())
    others = [each.spec for each in (*world.tables.all(Network), *world.tables.all(StoredFile))]
    assert [maker_of(each.labels) for each in (world.spec("web"), world.spec("old"), *others)] == [maker] * 4


def test_no_file_chooses_its_maker() -> None:
    claiming = replace(service("web"), labels=with_maker(LABELS, StackMaker.COMPOSE))
    assert by(StackMaker.STACK, claiming).services[0].labels == LABELS
