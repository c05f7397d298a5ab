"""Which route the spellings of a path get in a real HAProxy, and that none leads past a login or an allow list."""

import subprocess
from contextlib import closing

import pytest
from msgspec.structs import replace

from tests.support.routes.proxy_bed import ProxyBed, route, table_of
from tests.support.routes.route_access import as_user, client_at, send_logins
from tests.support.routes.route_clients import ask

pytestmark = pytest.mark.root

SAME_AS_ADMIN = (
    "/admin /%61dmin /%61%64%6D%69%6e/x //admin /./admin /%2e/admin /x/../admin /x/%2E%2e/admin /../admin /admin/x/.. "
    "/x//../admin /a/b/c/../../../admin/. /admin/open/../x /admin/% /%61dmin/%zz%00 /ADMIN/../admin"
).split()
READ_AS_ADMIN = (
    "/ADMIN /%41dmin/x /admin%2Fx /%2fadmin /admin\\x /\\admin /admin%5Cx /admin;a=b /;a/admin /.;/admin /;a%2Fb/admin "
    "/;%2Fadmin /admin%3Fx /admin%00 /admin%20 /admin%09/x /%2561dmin /%%361dmin /admin/.. /admin/../x /x/../ADMIN "
    "/admin/%2e%2e/x /x/..;/admin /x/..%2Fadmin /x\\..\\admin /x/%252e%252e/admin //x/admin /admin/open/..;/x "
    "/admin/%6Fpen /admin//open /ADMIN/open;x /x/../admin/%2e%2e/y admin"
).split()


def serve(bed: ProxyBed, admin: str = "shop.test/admin", **limits: object) -> None:
    """Task 1 has the route with the limits, task 2 the rest of the site, and task 3 two open paths."""
    host = admin.partition("/")[0]
    services = {
        name: ([route(each, plain_http=True) for each in keys], [task])
        for name, keys, task in (
            ("admin", [admin], 1),
            ("site", [host], 2),
            ("api", ["shop.test/api", "shop.test/admin/open", "other.test"], 3),
        )
    }
    services["tls"] = ([route("shop.test/tls")], [3])  # so that the host has a certificate
    table = table_of(services)
    bed.start_tasks(1, 2, 3)
    bed.apply(replace(table, services=(replace(table.services[0], **limits), *table.services[1:])))
    send_logins(bed, staff="ada:secret\n")


def outcomes(bed: ProxyBed, paths: list[str], user: str = "", host: str = "shop.test") -> dict[str, str]:
    """The task that has answered, or else the status, by path."""
    found = {}
    for path in paths:
        with closing(bed.client.connect(f"http://{host}")) as connection:
            reply = ask(connection, path, as_user(user) if user else None)
        found[path] = reply.task or str(reply.status)
    return found


def test_no_spelling_leads_past_a_login(bed: ProxyBed) -> None:
    serve(bed, route_login="staff")
    assert outcomes(bed, SAME_AS_ADMIN) == dict.fromkeys(SAME_AS_ADMIN, "401")
    assert outcomes(bed, SAME_AS_ADMIN, "ada:secret") == dict.fromkeys(SAME_AS_ADMIN, "1")
    assert outcomes(bed, READ_AS_ADMIN) == dict.fromkeys(READ_AS_ADMIN, "400")
    assert outcomes(bed, ["/admin#x"])["/admin#x"] == "400"
    for path, status in (("/%61dmin", b"401"), ("/x/../admin", b"401"), ("/ADMIN", b"400")):
        options = "--path-as-is", "-o", "/dev/null", "-w", "%{http_code}"
        assert subprocess.check_output(bed.client.curl(f"https://shop.test{path}", *options)) == status
    assert not bed.wait(bed.proxy.audit).findings


def test_no_spelling_leads_past_the_allow_list_of_a_wildcard(bed: ProxyBed) -> None:
    serve(bed, "*.shop.test/Admin", allow_from=("192.0.2.1/32",))
    stranger = client_at(bed, "192.0.2.2")
    wanted = {"/Admin": 403, "/%41dmin": 403, "/x/../Admin": 403, "/admin": 400, "/Admin;": 400, "/x": 200}
    assert {path: stranger.get(f"http://a.shop.test{path}").status for path in wanted} == wanted


def test_spellings_that_no_server_reads_as_a_limited_path_are_served(bed: ProxyBed) -> None:
    serve(bed, route_login="staff")
    site = "/ /adminx /admin%20guide /x/admin /API /api%2Fx /a;b /x/../y /a//b /.well-known/x /100% /a..b/%2F/..c"
    api = "/%61pi //api /x/../api /api/a%2Fb /api/https%3A%2F%2Fa%3Fb%3D%2Fadmin /admin/open /admin/open/%41;b//c"
    wanted = dict.fromkeys(site.split(), "2") | dict.fromkeys(api.split(), "3")
    assert outcomes(bed, list(wanted)) == wanted
    assert set(outcomes(bed, READ_AS_ADMIN[:-1], host="other.test").values()) == {"3"}


def test_the_task_gets_the_path_as_it_was_sent(bed: ProxyBed) -> None:
    serve(bed)
    for path in ("/%61pi/headers", "//x/.././api/a%2Fb+%zz/headers"):
        reply = bed.client.get(f"http://shop.test{path}")
        assert (reply.task, reply.text.split("\n")[1].split(" ")[1]) == ("3", path)
    deep, long = "/a" * 9 + "/.." * 9, "/api" + "/a/..%20" * 3_000
    assert outcomes(bed, [deep, long]) == {deep: "400", long: "3"}
