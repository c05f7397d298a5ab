"""Allow lists and logins in a real HAProxy. Clients are further addresses of the bed's loopback interface."""

import os
import signal
import subprocess
from contextlib import closing
from dataclasses import replace as changed

import pytest
from msgspec.structs import replace

from agent.proxy.io.runtime_api import RuntimeApi
from agent.proxy.plan import ProxyChange
from covey.errors import Unavailable
from covey.model.networks.tables import NetworkTable
from covey.model.routing.route_logins import login_digests
from covey.model.specs import RouteSettings
from tests.support.routes.proxy_bed import USUAL, ProxyBed, route, table_of
from tests.support.routes.route_access import as_user, client_at, send_logins
from tests.support.routes.route_clients import ask, posting
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root

CHALLENGE = "/.well-known/acme-challenge/" + "t" * 43
SERVICES = {
    "shop": ([route("shop.test"), route("plain.test", plain_http=True)], [1]),
    "blog": ([route("shop.test/blog")], [2]),
}


def table(settings: RouteSettings = USUAL, **limits: object) -> NetworkTable:
    """`shop` has the limits, and `blog` none."""
    made = table_of(SERVICES, settings)
    return replace(made, services=(replace(made.services[0], **limits), *made.services[1:]))


def test_an_allow_list_admits_its_subnets_in_both_families_and_the_node_itself(bed: ProxyBed) -> None:
    bed.start_tasks(1, 2)
    subnets = ("192.0.2.64/27", "198.51.100.7/32", "32.0.0.0/8", "2001:db8:8000::/33", "2001:db8::7/128")
    bed.apply(table(allow_from=subnets))
    send_logins(bed)
    pid = bed.pid
    inside = ("192.0.2.64", "192.0.2.95", "198.51.100.7", "2001:db8:ffff::1", "2001:db8::7")
    # The last two begin with the same bytes as a subnet of the other family.
    outside = ("192.0.2.63", "192.0.2.96", "198.51.100.8", "2001:db8:7fff::1", "2001:db8::8", "c000:240::1")
    clients = {address: client_at(bed, address) for address in (*inside, *outside, "127.0.0.1", "::1")}
    for address, client in clients.items():
        wanted = (403, 403, 403) if address in outside else (200, 308, 200)
        urls = ("https://shop.test/", "http://shop.test/", "http://plain.test/")
        assert tuple(client.get(url).status for url in urls) == wanted, address
        assert client.get("https://shop.test/blog").task == "2"
        assert client.get(f"http://shop.test{CHALLENGE}").text == "t" * 43 + ".thumb"
    stranger = clients["192.0.2.63"]
    assert stranger.get("https://shop.test", {"X-Forwarded-For": "192.0.2.64"}).status == 403
    assert stranger.get(f"http://plain.test{CHALLENGE}").status == 403

    with closing(clients["192.0.2.64"].connect("https://shop.test")) as kept:
        assert ask(kept).status == 200
        bed.apply(table(allow_from=("::/0",)))
        assert ask(kept).status == 403
    assert clients["2001:db8::8"].get("https://shop.test").status == 200
    bed.apply(table())
    assert (stranger.get("https://shop.test").task, bed.pid) == ("1", pid)
    assert not bed.wait(bed.proxy.audit).findings


def test_behind_a_trusted_load_balancer_the_forwarded_address_counts(bed: ProxyBed) -> None:
    bed.start_tasks(1)
    settings = RouteSettings(trusted_proxies=("10.0.0.1/32", "127.0.0.1/32"))
    bed.apply(table(settings, allow_from=("192.0.2.0/24", "2001:db8::/32")))
    balancer = client_at(bed, "10.0.0.1")
    answers = {"192.0.2.9": 200, "::ffff:192.0.2.9": 200, "2001:db8::9": 200, "198.51.100.7": 403}
    answers |= {"192.0.2.9, 198.51.100.7": 403, "127.0.0.2": 403, "unknown": 403}
    assert {
        each: balancer.get("http://plain.test", {"X-Forwarded-For": each}).status for each in answers
    } == answers
    assert bed.client.get("http://plain.test", {"X-Forwarded-For": "198.51.100.7"}).status == 403


def test_a_login_is_asked_for_by_https_and_admits_only_its_users(bed: ProxyBed) -> None:
    bed.start_tasks(1, 2)
    bed.apply(table(route_login="staff"))
    send_logins(bed, staff="ada:s3:cr et\nzoë:pässword\n", other="eve:hers")
    get, ada = bed.client.get, as_user("ada:s3:cr et")
    assert get("http://shop.test")[::2] == get("http://shop.test", ada)[::2] == (308, "https://shop.test/")
    assert get("http://shop.test", {"X-Forwarded-Proto": "https"}).status == 308
    with closing(bed.client.connect("https://shop.test")) as connection:
        connection.request("GET", "/")
        answer = connection.getresponse()
        assert (answer.status, answer.getheader("www-authenticate")) == (
            401,
            'Basic realm="staff", charset="UTF-8"',
        )
    for wrong in (*map(as_user, ("ada:s3", "ada:", "", "eve:hers")), as_user("ada:s3:cr et", "Bearer")):
        assert get("https://shop.test", wrong).status == 401
    assert get("https://shop.test", as_user("zoë:pässword", "basic")).task == "1"
    reply = changed(bed.client, address="::1").get("https://shop.test/headers", ada)
    assert (reply.task, "authorization" in reply.sent_headers) == ("1", False)
    assert get("https://shop.test/blog/headers", ada).sent_headers["authorization"] == [ada["Authorization"]]
    assert (get("http://plain.test").status, get(f"http://shop.test{CHALLENGE}").status) == (401, 200)
    command = bed.client.curl("https://shop.test", "--user", "ada:s3:cr et", "--fail")
    assert b"task=1" in subprocess.run(command, check=True, capture_output=True).stdout

    digest = login_digests("staff", b"ada:s3:cr et")[0]
    assert not any(
        digest in each.read_text().lower() for each in (bed.run / "proxy").iterdir() if each.is_file()
    )
    send_logins(bed, staff="ada:new")
    assert (get("https://shop.test", ada).status, get("https://shop.test", as_user("ada:new")).status) == (
        401,
        200,
    )


def test_a_proxy_without_the_login_admits_nobody_and_one_that_has_it_keeps_it(bed: ProxyBed) -> None:
    bed.start_tasks(1)
    limited = table(route_login="staff")

    def status() -> int:
        return bed.client.get("http://plain.test", as_user("ada:pw")).status

    bed.apply(limited)
    assert status() == 503
    send_logins(bed, staff="ada:pw")
    with closing(bed.client.connect("http://plain.test")) as connection:
        preflight = {"Origin": "https://other.test", "Access-Control-Request-Method": "POST"}
        connection.request("OPTIONS", "/", headers=preflight)
        assert connection.getresponse().status == 401
    bed.stop_agent()
    bed.start_agent()
    bed.apply(limited)
    assert (status(), bed.client.get("http://plain.test").status) == (200, 401)
    os.kill(bed.pid, signal.SIGKILL)
    wait_until("a new HAProxy", lambda: "has not got the login" in bed.client.get("http://plain.test").text)
    assert status() == 503


def test_changing_limits_loses_no_request_of_a_client_that_they_admit(bed: ProxyBed) -> None:
    bed.start_tasks(1, 2)
    bed.apply(table())
    with posting([client_at(bed, "192.0.2.1")], "http://plain.test") as posts:
        for subnets in [("192.0.2.0/24",), ("192.0.2.1/32",), ()] * 3:
            before = len(posts.answered)
            bed.apply(table(allow_from=subnets))
            wait_until("more requests", lambda: len(posts.answered) > before + 5)  # noqa: B023
    assert not posts.lost


def test_the_proxy_of_an_earlier_release_gets_no_route_with_limits(bed: ProxyBed) -> None:
    """Otherwise it stays until the agent has the keys for its successor."""
    bed.start_tasks(1)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("agent.proxy.config.ALLOW_RULES", "")
        patch.setattr("agent.proxy.config.LOGIN_RULES", "")
        bed.apply(table())
        bed.stop_agent()
    earlier = bed.pid
    bed.start_agent()
    bed.apply(table())
    assert bed.pid == earlier
    bed.apply(table(route_login="staff"))
    assert (bed.client.get("http://plain.test").status, bed.pid != earlier) == (503, True)


def plain_table(**limits: object) -> NetworkTable:
    made = table_of({"shop": ([replace(route("plain.test", plain_http=True), sticky_cookie="id")], [1, 2])})
    return replace(made, services=(replace(made.services[0], **limits),))


def test_no_step_of_a_change_of_limits_moves_or_refuses_a_client_who_stays_admitted(
    bed: ProxyBed, monkeypatch: pytest.MonkeyPatch
) -> None:
    bed.start_tasks(1, 2)
    bed.apply(plain_table())
    send_logins(bed, staff="ada:pw", other="ada:pw")
    client, answers, apply = client_at(bed, "192.0.2.1"), list[tuple[int, str]](), RuntimeApi.apply
    with closing(client.connect("http://plain.test")) as connection:
        connection.request("GET", "/")
        headers = {
            "Cookie": connection.getresponse().headers["set-cookie"].split(";")[0],
            **as_user("ada:pw"),
        }
    task = client.get("http://plain.test", headers).task

    def apply_and_ask(api: RuntimeApi, change: ProxyChange) -> None:
        apply(api, change)
        replies = (client.get("http://plain.test", headers) for _ in range(2))
        answers.extend((each.status, each.task) for each in replies)

    monkeypatch.setattr(RuntimeApi, "apply", apply_and_ask)
    for subnets, login in [(("192.0.2.0/24",), ""), ((), ""), ((), "staff"), ((), "other"), ((), "")]:
        bed.apply(plain_table(allow_from=subnets, route_login=login))
        assert not bed.wait(bed.proxy.audit).findings
    assert set(answers) == {(200, task)}


def test_a_proxy_is_unhealthy_while_it_lacks_a_login_or_refuses_a_change(bed: ProxyBed) -> None:
    def health() -> int:
        return bed.client.get("http://any/covey-health").status

    bed.apply(plain_table(route_login="staff"))
    assert health() == 503
    send_logins(bed, staff="ada:pw")
    assert health() == 200
    bed.stop_agent()
    bed.start_agent()
    bed.apply(plain_table(route_login="staff"))
    assert health() == 200
    bed.apply(plain_table(route_login="other"))
    assert health() == 503
    bed.apply(plain_table())
    assert health() == 200
    refused = plain_table(route_settings=RouteSettings(trusted_proxies=("192.0.2.0/99",)))
    bed.set_table(refused)
    wait_until("the condition", bed.proxy.conditions)
    assert health() == 503
    bed.apply(plain_table())
    assert health() == 200


def test_passwords_are_confirmed_only_once_haproxy_has_dropped_the_old_ones(
    bed: ProxyBed, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("agent.proxy.node_proxy.PROXY_LOGINS_WAIT_S", 0.1)
    bed.apply(plain_table(route_login="staff"))
    send_logins(bed, staff="ada:old")
    bed.stop_agent()
    bed.start_agent()
    send_logins(bed, staff="ada:new")  # an agent without a table changes nothing
    with pytest.raises(Unavailable, match="the old passwords"):
        bed.wait(bed.proxy.wait_logins)
    bed.apply(plain_table(route_login="staff"))
    bed.wait(bed.proxy.wait_logins)
