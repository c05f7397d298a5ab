"""Deny lists, rate limits and maintenance: their values, and what nodes are told. With the real requests and planners."""

import pytest
from msgspec.structs import replace

from agent.proxy.access import route_access
from agent.proxy.client_rules import client_rules
from cli.spec.apply_options import update_spec
from covey import limits
from covey.errors import FailedPrecondition, InvalidArgument
from covey.feature_level import FEATURE_LEVEL, OLDEST_LEVEL
from covey.model.networks.tables import ServiceRow
from covey.model.objects import Maintenance, Node
from covey.model.specs import EndpointSpec, HttpRoute, ServiceSpec
from covey.parse.access import deny_list, limited_path, rate_limits
from covey.problems.routes import long_maintenance
from covey.validation.client_rules import check_client_rules
from manager.control.services.access_notes import access_warnings
from manager.control.services.changes import get_service
from manager.control.services.route_rules import set_maintenance
from tests.support.planners.problems import texts_of
from tests.support.planners.trial_cluster import TrialCluster, with_image

CLOSED = Maintenance(message="Back at two", allow_from=("192.0.2.7/32",))


def with_rules(spec: ServiceSpec, denied: str = "none", rates: str = "none") -> ServiceSpec:
    return replace(
        spec,
        endpoint=replace(spec.endpoint, route_deny=deny_list(denied), route_rate_limit=rate_limits(rates)),
    )


def told(shop: TrialCluster) -> ServiceRow:
    (row,) = shop.table("ingress").services
    return row


def close(shop: TrialCluster, asked: Maintenance | None, now_ns: int = 5) -> None:
    shop.write(lambda draft: set_maintenance(draft, get_service(draft, shop.id), asked, now_ns))


def set_level(shop: TrialCluster, level: int) -> None:
    node = next(iter(shop.tables.all(Node)))
    shop.write(
        lambda draft: draft.put(replace(node, description=replace(node.description, feature_level=level)))
    )


def test_entries_get_one_form() -> None:
    assert deny_list("192.0.2.7, /Admin/=10.0.0.0/8 2001:db8::7,2001:db8::8 /=2001:db8::/32") == (
        *("192.0.2.7/32", "/admin=10.0.0.0/8", "2001:db8::/64", "2001:db8::/32"),
    )
    assert (rate_limits("050/S,/login=10/m"), rate_limits("None")) == (("50/s", "/login=10/m"), ())
    assert [limited_path(each) for each in ("/", "/Login/", "/a=1/s", "5/s")] == ["/", "/login", "/a", "/"]


@pytest.mark.parametrize(
    ("denied", "rates", "said"),
    [
        ("", "none", "the list is empty"),
        ("bot.example.com", "none", "'bot.example.com' is not an address"),
        ("192.0.2.7/24", "none", "has host bits"),
        ("admin=192.0.2.7", "none", "'admin' is not a path prefix"),
        ("none", "10", "'10' is not a rate limit"),
        ("none", "0/s", "'0/s' is not a rate limit"),
        ("none", "/login=5/d", "like /login=10/m"),
        ("none", "/a=1/s,/A=2/m", "has two limits"),
        ("none", ",".join(f"/{n}=1/s" for n in range(17)), "17 paths"),
        (",".join(f"10.0.{n // 2}.{n % 2}" for n in range(257)), "none", "257 subnets"),
    ],
    ids=lambda each: each[:20],
)
def test_a_bad_entry_is_refused(denied: str, rates: str, said: str) -> None:
    with pytest.raises(InvalidArgument, match=said):
        check_client_rules(with_rules(ServiceSpec(), denied, rates))


def test_flags_add_to_what_a_service_has() -> None:
    spec = replace(
        with_rules(ServiceSpec(), "10.0.0.1", "9/s,/a=1/m"), labels={"covey.route-deny": "10.0.0.1"}
    )
    added = update_spec(spec, {"route_deny_add": ("10.0.0.2/32",), "route_rate_limit_add": ("5/s",)})
    assert added == with_rules(ServiceSpec(), "10.0.0.1,10.0.0.2", "5/s,/a=1/m")
    emptied = update_spec(added, {"route_deny_add": ("none",), "route_rate_limit_rm": ("/",)})
    assert emptied == with_rules(ServiceSpec(), rates="/a=1/m")


def test_rules_without_an_effect_get_a_warning() -> None:
    spec = ServiceSpec(name="web", endpoint=EndpointSpec(routes=(HttpRoute("a.test", "/api"),)))
    view = TrialCluster().tables
    assert access_warnings(view, with_rules(spec, "10.0.0.1", "/api/login=1/m"), spec) == []
    assert access_warnings(view, with_rules(spec, rates="/login=1/m"), spec) == [
        "service web: its rate limit for /login has no effect, because none of its routes has that path"
    ]


def test_rules_replace_no_task_and_hold_at_once_during_a_trial() -> None:
    shop = TrialCluster()
    tasks = shop.ids()
    shop.ask(with_rules(shop.spec, "10.0.0.1"))
    assert (told(shop).route_deny, shop.ids()) == (("10.0.0.1/32",), tasks)
    shop.ask(with_rules(with_image(shop.spec, "v2"), rates="5/s"))
    assert (told(shop).route_rate_limit, shop.images()) == (("5/s",), {"v1": 3, "v2*": 3})


def test_maintenance_replaces_no_task_outlasts_updates_and_is_reported_when_forgotten() -> None:
    shop = TrialCluster()
    tasks, before = shop.ids(), told(shop)
    close(shop, Maintenance())
    close(shop, CLOSED, 9)
    shop.run(3)
    assert shop.ids() == tasks
    shop.deploy("v2")
    shop.promote()
    shop.go_back()
    assert told(shop).maintenance == replace(CLOSED, since_ns=5)
    late_ns = limits.maintenance_forgotten_s * 10**9
    assert texts_of(long_maintenance, shop.tables, late_ns) == []
    (text,) = texts_of(long_maintenance, shop.tables, late_ns + 5)
    assert text.endswith(f"`covey service maintenance off {shop.spec.name}`")
    close(shop, None)
    assert (told(shop), texts_of(long_maintenance, shop.tables, 2 * late_ns)) == (before, [])


@pytest.mark.parametrize(
    ("asked", "said"),
    [
        (Maintenance(message="a", page="b"), "one or the other"),
        (Maintenance(message="a" * 1001), "1001 characters"),
        (Maintenance(page="é" * 10_000), "20000 bytes"),
        (Maintenance(page="\0"), "control character"),
        (Maintenance(allow_from=("office",)), "'office' is not an address"),
    ],
)
def test_a_bad_maintenance_is_refused(asked: Maintenance, said: str) -> None:
    with pytest.raises(InvalidArgument, match=said):
        close(TrialCluster(), asked)


def test_maintenance_needs_a_route() -> None:
    with pytest.raises(FailedPrecondition, match="has no route"):
        close(TrialCluster(endpoint=EndpointSpec()), CLOSED)


def test_nothing_new_is_set_while_a_node_runs_the_last_release_and_such_a_node_admits_nobody() -> None:
    shop = TrialCluster()
    shop.ask(with_rules(shop.spec, "10.0.0.1"))
    close(shop, CLOSED)
    set_level(shop, OLDEST_LEVEL)
    with pytest.raises(
        FailedPrecondition, match="a deny list or a rate limit can be used once all nodes run"
    ):
        shop.ask(with_rules(shop.spec, "10.0.0.1", "5/s"))
    with pytest.raises(FailedPrecondition, match="maintenance can be used once all nodes run"):
        close(shop, Maintenance())
    shop.scale_to(2)
    close(shop, None)
    row = told(shop)
    assert (route_access(row).login, client_rules(row).paths[0].denied) == ("", ("10.0.0.1/32",))
    assert route_access(replace(row, route_deny=())).login == "?", (
        "so it is for an agent that drops the field"
    )
    set_level(shop, FEATURE_LEVEL)
    close(shop, CLOSED)
