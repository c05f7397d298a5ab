"""Runs the services of a stack on a cluster of the planners, and deploys them again."""

from msgspec.structs import replace

from covey.model.objects import Task
from covey.model.services.timeline import may_have_run
from covey.model.specs import EndpointSpec, ResourceRequirements, ServiceSpec
from covey.model.stacks import StackMaker, StackSpecs
from manager.control.stacks.deploy import WantedStack, deploy_stack
from manager.control.stacks.stack_server import with_maker_labels
from tests.support.planners.data_cluster import DataCluster


def _runnable(spec: ServiceSpec, tag: str) -> ServiceSpec:
    """Leave out what needs other objects or particular nodes. Images, mounts, modes and sharing stay."""
    container = spec.task.container
    image = container.image.partition("@")[0]
    image = f"{image.rpartition(':')[0] if ':' in image.rpartition('/')[2] else image}:{tag}"
    container = replace(container, image=image, image_digest="", secrets=(), configs=())
    placement = replace(spec.task.placement, constraints=())
    task = replace(
        spec.task, container=container, placement=placement, networks=(), resources=ResourceRequirements()
    )
    return replace(spec, task=task, endpoint=EndpointSpec(), depends_on=(), backup=None)


def risks_of_redeploying(name: str, specs: StackSpecs, *, by_compose: bool) -> list[str]:
    """Return what a second deploy, and one with new tags, are told."""
    cluster, maker = DataCluster(), StackMaker.COMPOSE if by_compose else StackMaker.STACK

    def deploy(tag: str) -> list[str]:
        services = tuple(_runnable(each, tag) for each in specs.services)
        members = frozenset(each.name for each in services)
        stack = with_maker_labels(WantedStack(name, services=services, members=members, maker=maker))
        risks = cluster.risks_of(
            lambda: cluster.write(lambda draft: deploy_stack(draft, stack, cluster.rng, cluster.now_ns()))
        )
        cluster.wait(30)
        return [each.text for each in risks]

    deploy("17.1")
    assert any(map(may_have_run, cluster.tables.all(Task))), "or there would be no data to lose"
    return deploy("17.1") + deploy("17.2")
