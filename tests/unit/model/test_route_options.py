"""The options of routes: how they are written, that each door means the same, and what is refused."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from cli.compose import convert
from cli.compose.write import write_stack
from covey import limits
from covey.docker_json.parse.services import new_service, updated_service
from covey.docker_json.services import service_spec
from covey.errors import InvalidArgument
from covey.model.difference import FieldChange, changes
from covey.model.routing.routes import DEFAULT_COOKIE, redirect_loops, route_text
from covey.model.specs import ContainerSpec, EndpointSpec, HttpRoute, ServiceSpec, TaskSpec
from covey.parse.routes import route, route_to_remove, routes
from covey.validation.routes import check_route
from covey.validation.validate import doubts_about
from tests.support.stacks.stack_files import load, reader

SECOND_NS = 1_000_000_000
WRITTEN = {
    "a.test=81,sticky=true": HttpRoute("a.test", target_port=81, sticky_cookie=DEFAULT_COOKIE),
    "b.test, STICKY=My.id": HttpRoute("b.test", sticky_cookie="My.id"),
    "c.test,redirect=BÜCHER.test.": HttpRoute("c.test", redirect_host="xn--bcher-kva.test"),
    "d.test,hsts=true,acme=off": HttpRoute("d.test", hsts_ns=limits.route_hsts_ns, no_acme=True),
    "e.test,hsts=0s": HttpRoute("e.test", hsts_ns=0),
    "p.test,protocol=H2C": HttpRoute("p.test", protocol="h2c"),
    "f.test/api,strip-prefix=true": HttpRoute("f.test", "/api", strip_prefix=True),
    "g.test,timeout=1m30s": HttpRoute("g.test", timeout_ns=90 * SECOND_NS),
    "*.H.test": HttpRoute("*.h.test"),
}


def web(*routed: HttpRoute) -> ServiceSpec:
    task = TaskSpec(container=ContainerSpec(image="web:1"))
    return ServiceSpec("web", task=task, endpoint=EndpointSpec(routes=routed))


@pytest.mark.parametrize(("text", "meant"), WRITTEN.items())
def test_each_option_is_shown_as_it_is_written(text: str, meant: HttpRoute) -> None:
    assert route(text) == route(route_text(meant)) == meant
    assert route_to_remove(text) == meant.host + meant.path


def test_options_that_are_off_need_nothing() -> None:
    assert route(
        "a.test,sticky=off,hsts=false,acme=true,strip-prefix=no,timeout=none,protocol=http"
    ) == HttpRoute("a.test")


def test_stack_files_and_the_label_mean_the_same_and_dockers_updates_keep_them() -> None:
    meant, line = tuple(WRITTEN.values()), ", ".join(WRITTEN)
    for keys in (
        f"x-route: {list(WRITTEN)}",
        f"x-route: '{line}'",
        f"deploy: {{labels: {{covey.route: '{line}'}}}}",
    ):
        loaded = load(f"services: {{web: {{image: web, {keys}}}}}")
        for each in (loaded, load(write_stack(loaded.stack))):
            assert convert(each, "s", reader({})).services[0].endpoint.routes == meant
    assert (
        new_service(replace(service_spec(web()), Labels={"covey.route": line}), {}).endpoint.routes == meant
    )
    by_docker = replace(service_spec(web(*meant)), Labels={"a": "b"}, EndpointSpec=None)
    assert updated_service(web(*meant), by_docker, {}).endpoint.routes == meant


def test_histories_and_plans_show_a_changed_option() -> None:
    assert changes(web(route("a.test")), web(route("a.test,hsts=1h"))) == [
        FieldChange("route a.test", "HTTPS to port 80", "HTTPS to port 80, hsts=1h")
    ]


def test_what_was_a_list_of_hosts_stays_one_with_a_warning() -> None:
    parsed = routes("a.test,sticky,timeout=30")
    assert parsed == (HttpRoute("a.test"), HttpRoute("sticky"), HttpRoute("timeout", target_port=30))
    assert [text.partition("like ")[2] for _, text in doubts_about(web(*parsed))] == [
        "sticky=true",
        "timeout=10m",
    ]


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("a.test,sticky", "like sticky=true"),
        ("a.test,stiky=true", "is not an option; .* sticky=true"),
        ("a.test,b.test", "is not an option"),
        ("sticky=true", "after its route"),
        ("a.test,hsts=1h,hsts=2h", "twice"),
        ("a.test,acme=maybe", "true or false"),
        *(
            (f"a.test,sticky={name}", "not the name of a cookie")
            for name in ("a;b", "%[src]", "a:b", "a\nb", "a" * 65)
        ),
        *(
            (f"a.test,redirect={to}", "host name")
            for to in ("https://b.test", "b.test/x", "b:1", "true", "a;b", "a\nb")
        ),
        ("a.test,redirect=*.b.test", "name one host"),
        ("a.test/x,redirect=A.test", "loop"),
        ("a.test=81,redirect=b.test", "is not forwarded to a task"),
        ("a.test,redirect=b.test,sticky=true", "is not forwarded to a task"),
        ("a.test,protocol=grpc", "use h2c for gRPC"),
        ("a.test,protocol=https,redirect=b.test", "is not forwarded to a task"),
        ("a.test,strip-prefix=true", "needs a path"),
        ("http://a.test,hsts=true", "for HTTPS"),
        ("http://a.test,acme=false", "for HTTPS"),
        ("a.test,timeout=30", "units"),
        ("a.test,timeout=0", "cannot be 0"),
        *((f"a.test,timeout={time}", "from 1s to 24h") for time in ("25h", "1500ms")),
        ("a.test,hsts=20000h", "to 17520h"),
    ],
)
def test_a_bad_option_is_refused_with_a_remedy(text: str, said: str) -> None:
    with pytest.raises(InvalidArgument, match=said):
        route(text)


@given(st.text("aZ.*- \n;:,%\"'\\", max_size=3), st.booleans(), st.integers(-1, 1))
def test_managers_accept_no_option_that_means_something_to_a_proxy(
    text: str, is_cookie: bool, s: int
) -> None:
    cookie, host = (text, "") if is_cookie else ("", text)
    try:
        check_route(HttpRoute("a.test", sticky_cookie=cookie, redirect_host=host, hsts_ns=s * SECOND_NS))
    except InvalidArgument:
        return
    assert set(text) <= set("aZ.-")
    assert s >= 0


@pytest.mark.parametrize(
    ("text", "looping"),
    [
        ("a.t,redirect=b.t b.t,redirect=c.t c.t", set()),
        ("a.t,redirect=b.t b.t,redirect=c.t c.t,redirect=b.t", {"b.t", "c.t"}),
        ("a.t/x,redirect=b.t b.t/y,redirect=a.t", set()),
        ("a.t,redirect=b.t b.t/x/y,redirect=a.t", {"b.t/x/y"}),
        ("a.t,redirect=b.t b.t/x/y,redirect=a.t a.t/x", set()),
        ("*.a.t,redirect=www.a.t", {"*.a.t"}),
        ("*.a.t,redirect=www.a.t www.a.t/api", {"*.a.t"}),
        ("*.a.t,redirect=www.a.t www.a.t", set()),
        ("*.a.t,redirect=a.t", set()),
    ],
)
def test_loops_follow_paths_and_wildcards(text: str, looping: set[str]) -> None:
    assert redirect_loops(routes(text)).keys() == looping
