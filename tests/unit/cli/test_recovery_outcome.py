"""The last table of `covey cluster recover --to`."""

import re
from dataclasses import replace as with_fields

from msgspec.structs import replace

from cli.hosts.remote_host import parse_login
from cli.recovery.outcome import RecoveryOutcome
from covey.client.views import ServiceDetail
from covey.derived.recovery_plan import RecoveryPlan, RecoveryStep
from covey.model.objects import (
    AddressRecords,
    BackupSettings,
    Cluster,
    Node,
    NodeDescription,
    PublishedName,
    Revision,
    Service,
)
from covey.model.specs import (
    ContainerSpec,
    Dependency,
    EndpointSpec,
    HttpRoute,
    Mount,
    ServiceSpec,
    TaskSpec,
)
from covey.model.states import MountKind

MINUTE_NS = 60 * 10**9
NOW_NS = 1_000 * MINUTE_NS
NODE = Node("n" * 25, description=NodeDescription(hostname="h2", data_address="192.0.2.2"))
RECORDS = AddressRecords(names=(PublishedName("example.com"), PublishedName("*.example.com")))


def service(
    name: str, *hosts: str, needs: str = "", volume: str = "", stopped: bool = False
) -> ServiceDetail:
    mounts = (Mount(MountKind.VOLUME, volume, "/data"),) if volume else ()
    spec = ServiceSpec(
        name=name,
        task=TaskSpec(container=ContainerSpec(mounts=mounts)),
        endpoint=EndpointSpec(routes=tuple(map(HttpRoute, hosts))),
        depends_on=(Dependency(needs),) if needs else (),
    )
    return ServiceDetail(Service(name=name, stopped=stopped), Revision(spec=spec))


def text_of(outcome: RecoveryOutcome) -> str:
    return outcome.text(parse_login("root@new.example"), NOW_NS)


def rows(outcome: RecoveryOutcome) -> list[list[str]]:
    return [re.split(r"\s{2,}", each) for each in text_of(outcome).partition("LEFT TO DO\n")[2].splitlines()]


def test_each_service_has_the_age_of_its_oldest_data() -> None:
    services = [service("db", volume="d"), service("cache"), service("reader", volume="d", stopped=True)]
    outcome = RecoveryOutcome(
        Cluster(), NODE, services, {"db.1": NOW_NS - 5 * MINUTE_NS, "db.2": NOW_NS - 9 * MINUTE_NS}
    )
    assert rows(outcome) == [
        ["cache", "-", "nothing"],
        ["db", "9 minutes ago", "nothing"],
        ["reader", "9 minutes ago", "it is stopped; to start it: covey service start reader"],
    ]
    assert [each.service.name for each in outcome.awaited] == ["db", "cache"]
    assert outcome.is_whole
    late = with_fields(outcome, not_running=["cache"])
    assert "covey service why cache" in rows(late)[0][2]
    assert not late.is_whole


def test_missing_data_is_named_with_its_remedy_and_its_dependents_are_not_awaited() -> None:
    services = [service("db"), service("api", needs="db"), service("web", needs="api"), service("files")]
    left = RecoveryPlan(steps=(RecoveryStep("db", "1", skipped="volume d has no backup"),))
    outcome = RecoveryOutcome(Cluster(), NODE, services, {"files.1": NOW_NS}, [left], ["files.1"])
    assert rows(outcome) == [
        ["api", "-", "it depends on db, whose data is missing"],
        ["db", "missing", "volume d has no backup"],
        ["files", "missing", "its restore has failed; correct the cause above, and run this command again"],
        ["web", "-", "it depends on db, whose data is missing"],
    ]
    assert (outcome.awaited, outcome.is_whole) == ([], False)


def test_only_names_that_covey_does_not_keep_are_left_to_the_user() -> None:
    services = [
        service("a", "example.com", "www.example.com"),
        service("b", "x.y.example.com", "example.org"),
    ]
    outcome = RecoveryOutcome(Cluster(address_records=RECORDS), NODE, services)
    assert [each[2] for each in rows(outcome)] == [
        "nothing",
        "point x.y.example.com, example.org at 192.0.2.2",
    ]
    behind_nat = replace(NODE, description=replace(NODE.description, data_address="10.0.0.2"))
    assert [each[2] for each in rows(with_fields(outcome, node=behind_nat))] == [
        "give the public address for example.com, www.example.com: covey node update --dns-address ADDRESS h2",
        "point x.y.example.com, example.org at new.example",
    ]


def test_a_drill_is_told_to_change_no_name() -> None:
    cluster = Cluster(is_paused=True, address_records=RECORDS, backups=BackupSettings(secret_id="s"))
    outcome = RecoveryOutcome(cluster, NODE, [service("web", "example.org")])
    assert rows(outcome) == [["web", "-", "nothing"]]
    assert "backups and changes of address records stay paused" in text_of(outcome)
