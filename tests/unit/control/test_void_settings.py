"""A protection that is asked for and would not hold is refused, but only by the change that begins the mistake."""

import pytest
from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.model.specs import ContainerSpec, EndpointSpec, OneOff, PortConfig, ServiceSpec, TaskSpec
from covey.model.states import ServiceModeKind
from covey.parse.labelled_options import ALLOW_FROM, ROUTE, ROUTE_LOGIN, SCHEDULE
from covey.validation.void_settings import check_effective
from tests.support.planners.planner_cluster import PlannerCluster
from tests.support.planners.requests import request

PLAIN = ServiceSpec(
    "web",
    task=TaskSpec(container=ContainerSpec(image="web:1")),
    endpoint=EndpointSpec(ports=(PortConfig(target_port=80, published_port=8080),)),
)


def on_containers(label: str) -> ServiceSpec:
    container = replace(PLAIN.task.container, labels={label: "x"})
    return replace(PLAIN, task=replace(PLAIN.task, container=container))


@pytest.mark.parametrize(
    ("spec", "remedy"),
    [
        (replace(PLAIN, labels={"covey.allow_from": "192.0.2.7"}), "write covey.allow-from"),
        (replace(PLAIN, labels={"covey.basic-auth": "staff"}), "write covey.route-login"),
        (on_containers("covey.allow-from"), "use --allow-from"),
        (on_containers("covey.whitelist"), "use --allow-from"),
        (on_containers("covey.backups"), "use --backup"),
        (on_containers("covey.standby"), "use --standby"),
        (ROUTE_LOGIN.put(PLAIN, "staff"), "use --route in place of --publish"),
    ],
)
def test_a_new_mistake_is_refused(spec: ServiceSpec, remedy: str) -> None:
    cluster = PlannerCluster(ingress=True)
    with pytest.raises(InvalidArgument, match=remedy):
        request(cluster, spec)
    request(cluster, PLAIN)
    with pytest.raises(InvalidArgument, match=remedy):
        request(cluster, spec)
    check_effective(replace(spec, mode=replace(spec.mode, replicas=3)), spec)


def test_a_container_is_told_what_it_can_have() -> None:
    for label, remedy in (("covey.allow-from", "covey run --allow-from"), ("covey.backup", "not backed up")):
        with pytest.raises(InvalidArgument, match=remedy):
            check_effective(replace(on_containers(label), one_off=OneOff()), None)


def test_a_step_that_means_another_period_is_refused() -> None:
    job = replace(PLAIN, mode=replace(PLAIN.mode, kind=ServiceModeKind.GLOBAL_JOB))
    with pytest.raises(InvalidArgument, match="not every 90 minutes"):
        check_effective(SCHEDULE.put(job, SCHEDULE.parse("*/90 * * * *")), job)


def test_what_opens_nothing_passes() -> None:
    login = ROUTE_LOGIN.put(PLAIN, "staff")
    check_effective(login, routed := ROUTE.put(login, ROUTE.parse("a.test")))
    for spec in (
        routed,
        replace(login, endpoint=replace(login.endpoint, ports=())),
        ALLOW_FROM.put(login, ("192.0.2.7/32",)),
        ALLOW_FROM.put(on_containers("covey.allow-from"), ("192.0.2.7/32",)),
        replace(PLAIN, labels={"covey.lingr": "1s"}),
    ):
        check_effective(spec, None)
