"""What a client that says no level sends back may lack all fields from level 4 on. The service keeps them."""

from msgspec.structs import replace

from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Revision, Service
from covey.model.specs import (
    ContainerSpec,
    EndpointSpec,
    ErrorLimit,
    FileReference,
    JoinedTask,
    NetworkAttachmentSpec,
    OneOff,
    Placement,
    ResourceRequirements,
    Resources,
    ServiceSpec,
    TaskSpec,
)
from covey.model.states import UnhealthyAction
from covey.option import fields_of
from covey.parse.backup import backup_policy
from covey.parse.routes import routes
from manager.control.services import older_clients
from manager.store.draft import Draft
from manager.store.tables import Tables
from tests.support.planners.earlier_data import as_of_level

SPEC = ServiceSpec(
    one_off=OneOff(as_docker=True, made_sources=("/srv",), joined=JoinedTask("s2")),
    name="web",
    task=TaskSpec(
        network_of="vpn",
        placement=Placement(volume_sharing="shared"),
        resources=ResourceRequirements(*[Resources(cpu_shares=2, cpuset_cpus="0", swap_bytes=1)] * 2),
        unhealthy_action=UnhealthyAction.KEEP,
        networks=(NetworkAttachmentSpec("lan", (), "10.0.0.9", "fd00::a00:9", 1),),
        container=ContainerSpec(
            secrets=(FileReference("db", "db", env="DB"),),
            configs=(FileReference("c", "c", env="C"),),
            userns_mode="private",
        ),
    ),
    endpoint=EndpointSpec(
        routes=routes(
            "a.test/api,sticky=true,hsts=true,strip-prefix=true,timeout=10m,acme=false,protocol=h2c "
            "b.test,redirect=a.test"
        ),
        allow_from=("10.0.0.0/8",),
        route_login="users",
        route_deny=("198.51.100.7/32",),
        route_rate_limit=("5/s",),
    ),
    time_limit_ns=10**9,
    standby_ns=10**10,
    error_limit=ErrorLimit(5, 10**11),
    backup=backup_policy("0 3 * * * keep-daily=7 dump-covers=/db shrink-guard=off check-data=off"),
    no_backup=True,
    backup_command="pg_dumpall",
    backup_database="postgres",
)


def updated(sent: ServiceSpec, level: int = 0) -> ServiceSpec:
    view = Draft(Tables())
    view.put(Revision(id="r1", service_id="s1", spec=SPEC))
    view.put(Service(id="s1", name="web", revision_id="r1"))
    return older_clients.with_unknown_fields(view, sent, level)


def unset(values, fields, level):
    for field in fields:
        if field.option.since <= level:
            yield from unset([part for value in values for part in field.values(value)], field.fields, level)
        elif all(getattr(value, field.name) == field.default for value in values):
            yield field.path


def test_every_new_field_is_kept() -> None:
    level = 3
    fields = fields_of(ServiceSpec, older_clients._newer_than(level))
    assert list(unset([SPEC], fields, level)) == [], "add it to SPEC"
    sent = as_of_level(SPEC, level)
    assert sent != SPEC
    assert updated(sent) == SPEC
    assert updated(sent, FEATURE_LEVEL) == sent


def test_a_route_keeps_its_options_when_its_port_changes_and_takes_them_along_when_it_goes() -> None:
    sent = as_of_level(SPEC, 3)
    sent = replace(sent, endpoint=replace(sent.endpoint, routes=routes("a.test/api=81 c.test")))
    first, second = updated(sent).endpoint.routes
    assert first == replace(SPEC.endpoint.routes[0], target_port=81)
    assert second == sent.endpoint.routes[1]
