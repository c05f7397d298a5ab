"""A plan says first that a service would have no running task, or that replicas would lack their data."""

from random import Random

import pytest
from msgspec.structs import replace

from cli.show.stacks import stack_plan_text
from covey.client.views import NodePlan, Plan, StackAction, StackDeployment, StackStep
from covey.model.objects import KINDS, Node
from covey.model.specs import Mount
from covey.model.stacks import StackSpecs
from covey.model.states import Availability
from covey.wire.codec import from_message
from covey.wording.plan import node_plan_harms, node_plan_warnings
from manager.control.dryrun.dry_runner import dry_run
from manager.control.dryrun.node_plan import plan_node_update
from manager.control.nodes import update_node
from manager.orchestrator import revisions
from manager.store.draft import Draft
from manager.store.tables import Tables
from tests.support.planners.data_cluster import DataCluster, mount
from tests.support.planners.scenario import FRESH, spec_with

OUTAGE = "db would have no running task"


def copy_of(cluster: DataCluster) -> Tables:
    return Tables(cluster.tables.index, (each for kind in KINDS for each in cluster.tables.all(kind)))


def harms(cluster: DataCluster, id: str, words: str) -> list[str]:
    def change(draft: Draft, rng: Random) -> list[str]:
        service, current = cluster.service(id), cluster.revision(id)
        revision = revisions.next_revision(service, current, spec_with(current.spec, words.split()), rng)
        draft.put(revision)
        draft.put(revisions.adopt(service, current, revision))
        return [id]

    (result,) = dry_run(copy_of(cluster), change, Random(1), cluster.now_ns(), lambda: False)
    assert result.warnings[: len(result.harms)] == result.harms
    return result.harms


def drain(cluster: DataCluster, name: str) -> NodePlan:
    node = cluster.tables.get(Node, name)
    spec = replace(node.spec, availability=Availability.DRAIN)
    answer = plan_node_update(
        copy_of(cluster),
        lambda draft: update_node(draft, name, node.meta.version, spec),
        *(Random(1), cluster.now_ns(), lambda: False),
    )
    return from_message(answer, NodePlan)


def test_a_drain_names_the_services_that_it_takes_down() -> None:
    cluster = DataCluster()
    (node,) = cluster.where(cluster.deploy())
    cluster.create(spec_with(replace(FRESH, name="api"), ["replicas=3"]))
    cluster.run(1)
    plan = drain(cluster, node)
    assert node_plan_harms(plan) == [OUTAGE]
    assert node_plan_warnings(plan)[:1] == node_plan_harms(plan)
    assert not node_plan_harms(drain(cluster, "c" if node == "a" else "a"))


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ("replicas=0", [OUTAGE]),
        ("constraint=node.labels.gpu==yes", []),  # the old task runs until the new one has a node
        ("image=db:2", []),
    ],
)
def test_an_update_says_if_no_task_is_left(words: str, expected: list[str]) -> None:
    cluster = DataCluster()
    assert harms(cluster, cluster.deploy(), words) == expected


def test_what_does_not_run_now_comes_to_no_harm() -> None:
    cluster = DataCluster()
    assert not harms(cluster, cluster.deploy("db", "replicas=0"), "image=db:2")


def test_new_replicas_share_the_data() -> None:
    cluster = DataCluster()
    assert not harms(cluster, cluster.deploy(), "replicas=3")


@pytest.mark.parametrize(
    "volume",
    [mount("data-{{.Task.Slot}}"), mount("data", volume_options={"type": "nfs", "device": ":/data"})],
)
def test_volumes_of_slots_and_of_file_servers_lack_nothing(volume: Mount) -> None:
    cluster = DataCluster()
    assert not harms(cluster, cluster.deploy("db", "", volume), "replicas=3")


def test_the_plan_of_a_stack_begins_with_the_harm() -> None:
    tasks = Plan(warnings=(OUTAGE,), harms=(OUTAGE,))
    step = StackStep(kind="service", name="db", action=StackAction.UPDATE, tasks=tasks)
    text = stack_plan_text(
        "shop", StackDeployment(steps=(step,)), StackSpecs(services=(replace(FRESH, name="db"),))
    )
    assert text.startswith(f"Warning: {OUTAGE}\n")
    assert text.count(OUTAGE) == 1
