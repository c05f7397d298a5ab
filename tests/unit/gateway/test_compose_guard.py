"""What Compose's own client may create, use and remove."""

import pytest

from covey.client.volumes import NodeVolume
from covey.errors import FailedPrecondition
from covey.model.containers.compose_client import PROJECT_LABEL
from covey.model.objects import Network, Revision, Service
from covey.model.specs import ContainerSpec, Mount, NetworkAttachmentSpec, NetworkSpec, ServiceSpec, TaskSpec
from covey.model.stacks import NAMESPACE_LABEL
from covey.model.states import MountKind
from gateway.docker_api.compose_guard import (
    check_container,
    check_new_volume,
    check_volume_removal,
)
from gateway.read_model import StateTables

OF_STACK, IMPORTED = {NAMESPACE_LABEL: "shop"}, {PROJECT_LABEL: "shop"}


def mounting(name: str, labels: dict[str, str]) -> ServiceSpec:
    mount = Mount(MountKind.VOLUME, name, "/data", labels=labels)
    return ServiceSpec(name="db", labels=labels, task=TaskSpec(container=ContainerSpec(mounts=(mount,))))


@pytest.mark.parametrize("name", ["shop_data", "named"])
def test_only_a_project_of_another_name_mounts_what_a_stack_has_left(name: str) -> None:
    check_container(StateTables(), "other", mounting(name, {}), {name: OF_STACK})
    with pytest.raises(FailedPrecondition, match=f"`name: {name}`"):
        check_container(StateTables(), "shop", mounting(name, {}), {name: OF_STACK})


def test_a_volume_without_its_label_is_of_the_stack_that_names_it() -> None:
    check_volume_removal(StateTables(), "shop_data", IMPORTED)
    revision = Revision(spec=mounting("shop_data", OF_STACK))
    tables = StateTables(service={"s": Service(revision_id="r")}, revision={"r": revision})
    with pytest.raises(FailedPrecondition, match="belongs to stack shop"):
        check_volume_removal(tables, "shop_data", IMPORTED)
    with pytest.raises(FailedPrecondition, match="belongs to stack shop"):
        check_new_volume(tables, "shop_data", ())


def test_a_network_of_a_stack_is_not_adopted_by_its_name() -> None:
    tables = StateTables(
        network={"n": Network(id="n", spec=NetworkSpec(name="shop_eu_back", labels=OF_STACK))}
    )
    spec = ServiceSpec(task=TaskSpec(networks=(NetworkAttachmentSpec("shop_eu_back"),)))
    check_container(tables, "other", spec, {})
    with pytest.raises(FailedPrecondition, match="network shop_eu_back belongs to stack shop"):
        check_container(tables, "shop_eu", spec, {})


def test_no_empty_volume_is_made_beside_the_data_that_a_stack_has_left() -> None:
    check_new_volume(StateTables(), "data", [NodeVolume("data"), NodeVolume("data", unreachable=True)])
    with pytest.raises(FailedPrecondition, match="belongs to stack shop"):
        check_new_volume(StateTables(), "data", [NodeVolume("data", labels=OF_STACK)])
    silent = NodeVolume("data", "w1", claimed_by=("shop_db.1",), unreachable=True)
    with pytest.raises(FailedPrecondition, match="w1, which does not answer"):
        check_new_volume(StateTables(), "data", [silent])
