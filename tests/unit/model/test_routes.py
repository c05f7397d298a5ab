"""What people can write as a route, and that it means the same through each door."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from cli.commands.service.create_update import update
from cli.compose import convert
from cli.compose.write import write_stack
from cli.options import given_options
from cli.service_options import flattened
from cli.spec.apply_options import missing_removals, update_spec
from covey.docker_json.parse.services import new_service, updated_service
from covey.docker_json.services import DockerEndpointSpec, DockerPort, service_spec
from covey.errors import InvalidArgument
from covey.model.difference import FieldChange, changes
from covey.model.routing.routes import route_text, route_url
from covey.model.specs import ContainerSpec, HttpRoute, RouteSettings, ServiceSpec, TaskSpec
from covey.parse.routes import route, trusted_proxies
from covey.validation.routes import check_route, check_route_settings
from covey.validation.validate import check_service
from tests.support.stacks.stack_files import load, problems, reader

WEB = ServiceSpec(name="web", task=TaskSpec(container=ContainerSpec(image="web:1")))
SHOP, API = HttpRoute("shop.test"), HttpRoute("shop.test", "/api", 8080, plain_http=True)
BOTH = "shop.test, http://shop.test/api=8080"


def options(*words: str) -> dict[str, Any]:
    return given_options(update.make_context("update", [*words, "web"]).params)


def updated(spec: ServiceSpec, *words: str) -> ServiceSpec:
    return update_spec(spec, options(*words))


def by_docker(spec: ServiceSpec, **fields: Any) -> ServiceSpec:
    return updated_service(spec, replace(service_spec(spec), **fields), {})


@pytest.mark.parametrize(
    ("text", "meant"),
    [
        ("shop.test", SHOP),
        ("HTTPS://Shop.Test./=80", SHOP),
        ("http://shop.test/api/=8080", API),
        ("localhost/A/b.c", HttpRoute("localhost", "/A/b.c")),
        ("BÜCHER.test", HttpRoute("xn--bcher-kva.test")),
        ("bu\u0308cher.test", HttpRoute("xn--bcher-kva.test")),
        ("xn--strae-oqa.test", HttpRoute("xn--strae-oqa.test")),
    ],
)
def test_a_route_gets_the_form_that_clients_send(text: str, meant: HttpRoute) -> None:
    assert route(text) == route(route_text(meant)) == meant


@pytest.mark.parametrize(
    ("text", "said"),
    [
        *((host, "not the first word") for host in ("*", "*.test", "a.*.test", "*a.shop.test", "*.*.a.test")),
        ("192.0.2.1", "is an address"),
        ("[2001:db8::1]", "is an address"),
        ("8080", "is an address"),
        ("shop.test:8080", "after ="),
        ("tcp://shop.test", "publish a port"),
        ("straße.test", "xn--"),
        ("shop\u3002test", "xn--"),
        *((f"shop.test={port}", "not a container port") for port in ("", "0", "65536", "http", "٨٠", "1=2")),
        *(
            (host, "not a host name")
            for host in ("", "/api", "a..b", "a_b", "-a.b", "a b", "a;b", "a\nb", "a" * 64, "a." * 127 + "b")
        ),
        *(
            (f"a{path}", "not a path prefix")
            for path in ("//", "/a//b", "/..", "/./a", "/a b", "/*", "/%61", "/a?b", "/a;b", "/ä", "/a\n/b")
        ),
        ("a/" + "b" * 256, "shorter"),
    ],
)
def test_anything_else_is_refused_with_a_remedy(text: str, said: str) -> None:
    with pytest.raises(InvalidArgument, match=said):
        route(text)


@given(st.text("aZ0.-/ \n;\\%ü:", max_size=6), st.text("aZ./ \n;\\%ü", max_size=6))
def test_managers_accept_nothing_that_means_something_to_a_proxy(host: str, path: str) -> None:
    try:
        check_route(HttpRoute(host, path))
    except InvalidArgument:
        return
    assert set(host) <= set("a0.-")
    assert set(path) <= set("aZ./")
    assert route(host + path) == HttpRoute(host, path)


def test_an_address_that_stays_denied_after_its_removal_is_told_why() -> None:
    denied = flattened(options("--route-deny", "2001:db8::1,192.0.2.0/24,/admin=198.51.100.0/24"))
    spec = update_spec(WEB, denied)
    gone = options("--route-deny-rm", "192.0.2.7", "--route-deny-rm", "/shop=198.51.100.7")
    covered, unknown = missing_removals(spec, gone)
    assert covered == "--route-deny-rm 192.0.2.7/32: it is still denied by 192.0.2.0/24; remove that instead"
    assert "not found" in unknown


def test_flags_add_replace_and_remove_by_host_and_path() -> None:
    spec = updated(WEB, "--route-add", "shop.test=81", "--route-add", "http://shop.test/api=8080")
    spec = updated(spec, "--route-add", "shop.test")
    assert spec.endpoint.routes == (SHOP, API)
    assert updated(spec, "--route-rm", "https://SHOP.test=9").endpoint.routes == (API,)
    assert list(missing_removals(spec, options("--route-rm", "other.test"))) == [
        "--route-rm other.test: not found; the service has shop.test, shop.test/api"
    ]
    assert changes(WEB, spec) == [
        FieldChange("route shop.test", "", "HTTPS to port 80"),
        FieldChange("route shop.test/api", "", "HTTP to port 8080"),
    ]


def test_one_host_and_path_cannot_be_given_twice() -> None:
    with pytest.raises(InvalidArgument, match="given twice"):
        updated(WEB, "--route-add", "a.test=1", "--route-add", "A.test=2")
    with pytest.raises(InvalidArgument, match="given twice"):
        check_service(updated(WEB, "--label-add", "covey.route=a.test,http://a.test"))
    with pytest.raises(InvalidArgument, match="use one of them"):
        updated(WEB, "--route-add", "a.test", "--label-add", "covey.route=b.test")


def test_a_flag_keeps_the_routes_of_the_label_and_removes_that() -> None:
    labelled = updated(WEB, "--label-add", "covey.route=shop.test")
    both = updated(labelled, "--route-add", "http://shop.test/api=8080")
    assert (both.endpoint.routes, both.labels) == ((SHOP, API), {})
    assert updated(labelled, "--label-rm", "covey.route") == WEB


def test_dockers_clients_set_routes_by_the_label_and_keep_those_that_they_cannot_see() -> None:
    labelled = new_service(replace(service_spec(WEB), Labels={"covey.route": BOTH}), {})
    assert labelled.endpoint.routes == (SHOP, API)
    assert by_docker(labelled, Labels={}).endpoint.routes == ()
    flagged, ports = updated(WEB, "--route-add", "shop.test"), (DockerPort(TargetPort=1),)
    for endpoint in (None, DockerEndpointSpec("vip", ports)):
        assert by_docker(flagged, Labels={"a": "b"}, EndpointSpec=endpoint).endpoint.routes == (SHOP,)
    with pytest.raises(InvalidArgument, match=r"label covey\.route: .* wildcard"):
        by_docker(WEB, Labels={"covey.route": "*.test"})


@pytest.mark.parametrize(
    "keys", [f"x-route: [{BOTH}]", f"x-route: '{BOTH}'", f"deploy: {{labels: {{covey.route: '{BOTH}'}}}}"]
)
def test_stack_files_have_a_key_and_the_label(keys: str) -> None:
    loaded = load(f"services: {{web: {{image: web, {keys}}}}}")
    for each in (loaded, load(write_stack(loaded.stack))):
        assert convert(each, "s", reader({})).services[0].endpoint.routes == (SHOP, API)


def test_a_stack_file_with_a_bad_route_names_the_key() -> None:
    (problem,) = problems("services: {web: {image: web, x-route: [a.test, '*.test']}}")
    assert "services.web.x-route" in problem
    assert "wildcard" in problem


def test_urls_have_only_unusual_ports() -> None:
    assert route_url(SHOP, RouteSettings()) == "https://shop.test"
    assert route_url(API, RouteSettings(8080, 8443)) == "http://shop.test:8080/api"


def test_trusted_proxies_are_addresses_or_subnets() -> None:
    parsed = trusted_proxies("192.0.2.7, 2001:DB8::/32")
    assert parsed == ("192.0.2.7/32", "2001:db8::/32")
    check_route_settings(RouteSettings(trusted_proxies=parsed))
    assert trusted_proxies("none") == ()


@pytest.mark.parametrize(
    "settings",
    [
        RouteSettings(443),
        RouteSettings(2377),
        RouteSettings(https_port=30_000),
        *(
            RouteSettings(trusted_proxies=(text,))
            for text in ("lb", "192.0.2.1/24", "0.0.0.0/0", "::/0", "fe80::%a;b/64", "192.0.2.0/24\n")
        ),
    ],
)
def test_bad_settings_are_refused(settings: RouteSettings) -> None:
    with pytest.raises(InvalidArgument):
        check_route_settings(settings)
