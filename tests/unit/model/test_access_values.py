"""The values of allow lists and logins: in flags, labels, stack files and secrets."""

import re

import pytest
from msgspec.structs import replace

from cli.compose import StackError, convert
from cli.spec.apply_options import update_spec
from covey.docker_json.parse.services import updated_service
from covey.docker_json.services import service_spec
from covey.errors import InvalidArgument
from covey.model.routing.access import Access, access_of
from covey.model.routing.route_logins import login_digests, login_fault
from covey.model.specs import ContainerSpec, NetworkAttachmentSpec, ServiceSpec, TaskSpec
from covey.parse.access import allow_list
from covey.validation.networks import check_predefined
from tests.support.stacks.stack_files import load, reader

OFFICE = "192.0.2.0/24"
WEB = ServiceSpec("web", task=TaskSpec(ContainerSpec(image="web:1")))
LIMITED = update_spec(WEB, {"allow_from": OFFICE, "route_login": "staff"})


@pytest.mark.parametrize(
    ("text", "remedy"),
    [
        ("192.0.2.7/24", "write 192.0.2.0/24 for the whole subnet, or 192.0.2.7 for one address"),
        ("2001:db8::1/32", "write 2001:db8::/32 for the whole subnet"),
        ("", "the list is empty"),
        (" , ", "the list is empty"),
        ("none", "could mean nobody or no limit"),
        (f"any,{OFFICE}", "give one or the other"),
        ("::ffff:192.0.2.0/120", "write 192.0.2.0/24"),
        *(
            (each, "is not an address")
            for each in ("office.test", "192.0.2.0/33", "fe80::1%a", "0.0.0.0/0.0.0.0")
        ),
    ],
)
def test_a_bad_list_is_refused_with_the_remedy(text: str, remedy: str) -> None:
    with pytest.raises(InvalidArgument, match=re.escape(remedy)):
        allow_list(text)


def test_a_list_is_refused_where_it_cannot_hold() -> None:
    with pytest.raises(InvalidArgument, match=r"allow-from: .* on network host"):
        check_predefined(replace(LIMITED, task=replace(WEB.task, networks=(NetworkAttachmentSpec("host"),))))


@pytest.mark.parametrize(
    ("data", "fault"),
    [
        (b"\n \n", "has no user"),
        (b"ada:marked\xff", "not UTF-8"),
        (b"ada:x\n\nmarked", "line 3 lacks"),
        (b":marked", "line 1 lacks"),
        (b"marked:", "line 1 lacks"),
        (b"ada:mar\0ked", "control character"),
        (b"ada: marked", "a space around"),
        (b"ada:$apr1$marked$0123456789012345678901", "htpasswd"),
        (b"ada:$2y$05$marked", "htpasswd"),
        (b"ada:" + b"marked" * 200, "more than 1024 bytes"),
        (b"ada:marked\n" * 101, "101 users"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_bad_login_is_named_without_its_data_and_admits_nobody(data: bytes, fault: str) -> None:
    assert fault in login_fault(data)
    assert ("marked" in login_fault(data), login_digests("staff", data)) == (False, [])


def test_what_editors_add_to_a_login_changes_nothing() -> None:
    plain = login_digests("staff", b"ada:x\nbob:$y")
    assert (len(plain), login_digests("staff", b"\xef\xbb\xbfada:x\r\n\r\nbob:$y\r\n")) == (2, plain)


def test_limits_outlast_updates_through_dockers_api_and_follow_its_labels() -> None:
    def labelled(spec: ServiceSpec, **labels: str) -> ServiceSpec:
        names = {f"covey.{name.replace('_', '-')}": value for name, value in labels.items()}
        return updated_service(spec, replace(service_spec(spec), Labels=names), {})

    assert access_of(labelled(LIMITED, other="x")) == Access((OFFICE,), "staff")
    by_labels = labelled(WEB, allow_from=OFFICE, route_login="staff")
    assert by_labels.endpoint == LIMITED.endpoint
    assert labelled(by_labels) == WEB
    assert access_of(labelled(LIMITED, allow_from="any", route_login="none")) == Access()
    with pytest.raises(InvalidArgument, match=r"label covey\.allow-from: the list is empty"):
        labelled(LIMITED, allow_from="")


def converted(keys: str, secrets: str = "{}") -> Access:
    loaded = load(f"services: {{web: {{image: web, x-route: a.test, {keys}}}}}\nsecrets: {secrets}")
    return access_of(convert(loaded, "shop", reader({})).services[0])


def test_a_stack_file_names_a_login_by_its_key_or_as_the_cluster_does() -> None:
    assert converted(f"x-allow-from: [{OFFICE}, '::1']").allow_from == (OFFICE, "::1/128")
    assert converted("x-route-login: staff", "{staff: {content: 'a:b'}}").route_login == "shop_staff"
    assert converted("x-route-login: staff", "{staff: {external: true, name: all}}").route_login == "all"
    assert converted("deploy: {labels: {covey.route-login: staff}}").route_login == "staff"


@pytest.mark.parametrize("key", ["x-allow-from", "x-route-login"])
@pytest.mark.parametrize("value", ["", "''", "[]", "'${NOT_SET}'"])
def test_an_empty_limit_in_a_stack_file_is_refused(key: str, value: str) -> None:
    with pytest.raises(StackError, match=key):
        converted(f"{key}: {value} ")
