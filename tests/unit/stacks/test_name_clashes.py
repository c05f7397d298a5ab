"""Which deploys warn of a name that two stacks have."""

import pytest
from msgspec.structs import replace

from covey.model.specs import ContainerSpec, NetworkAttachmentSpec, NetworkSpec, ServiceSpec, TaskSpec
from covey.model.stacks import NAMESPACE_LABEL
from manager.control.stacks.deploy import WantedStack
from tests.support.stacks.stack_store import StackStore


def deploy(world: StackStore, stack: str, image: str = "a:1", **networks_by_service: str) -> list[str]:
    """Services are on `own`, or on `proxy`, which is a network of a third stack."""
    labels = {NAMESPACE_LABEL: stack}

    def service(key: str, networks: str) -> ServiceSpec:
        names = networks.replace("own", f"{stack}_own").split()
        task = TaskSpec(
            ContainerSpec(image=image), networks=tuple(NetworkAttachmentSpec(each, (key,)) for each in names)
        )
        return ServiceSpec(f"{stack}_{key}", labels, task)

    services = tuple(service(*each) for each in networks_by_service.items())
    wanted = WantedStack(stack, (NetworkSpec(f"{stack}_own", labels),), (), services)
    return list(world.deploy(replace(wanted, members=frozenset(each.name for each in services))).warnings)


@pytest.fixture
def world() -> StackStore:
    made = StackStore()
    made.deploy(WantedStack("edge", (NetworkSpec("proxy", {NAMESPACE_LABEL: "edge"}),)))
    return made


@pytest.mark.parametrize(
    ("blog_db", "shop_db"), [("own proxy", "own proxy"), ("own proxy", "own"), ("own", "own proxy")]
)
def test_only_the_deploy_that_creates_a_clash_warns(world: StackStore, blog_db: str, shop_db: str) -> None:
    assert deploy(world, "blog", page="own proxy", db=blog_db) == []
    (warning,) = deploy(world, "shop", web="own proxy", db=shop_db)
    assert "the name db of stack shop is also a name of blog_db" in warning
    assert deploy(world, "shop", "a:2", web="own proxy", db=shop_db) == []
    assert deploy(world, "blog", "a:2", page="own proxy", db=blog_db) == []


def test_names_that_no_task_sees_together_do_not_clash(world: StackStore) -> None:
    deploy(world, "blog", page="own proxy", db="own")
    assert deploy(world, "shop", web="own proxy", db="own") == []
