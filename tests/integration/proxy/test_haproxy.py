"""The agent's proxy with a real HAProxy: what it serves, what it refuses, and how it lives and ends."""

import os
import signal
import ssl
import subprocess
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import msgspec
import pytest

from agent.proxy.config import ROUTES
from agent.proxy.io.haproxy_process import HaproxyProcess
from agent.proxy.traffic import route_families
from covey import limits
from covey.errors import Unavailable
from covey.model.networks.tables import PeerRow
from covey.model.nodes import conditions
from covey.model.specs import RouteSettings
from tests.support.routes.proxy_bed import ProxyBed, route, table_of
from tests.support.routes.route_clients import ask, echoes, posting
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root

SHOP = {"shop": ([route("shop.test")], [1])}
CHALLENGE = "/.well-known/acme-challenge/" + "t" * 43


def serve_shop(bed: ProxyBed) -> None:
    bed.start_tasks(1)
    bed.apply(table_of(SHOP))
    bed.set_certificates({"shop.test": bed.certificate("shop.test")}, "thumb")


def kinds(bed: ProxyBed) -> list[str]:
    return [each.kind for each in bed.proxy.conditions()]


def test_requests_go_by_host_and_path_and_nowhere_else(bed: ProxyBed) -> None:
    bed.start_tasks(1, 2)
    others = [
        route("shop.test/api"),
        route("plain.test", plain_http=True),
        route("shop.test/old", plain_http=True),
    ]
    bed.apply(table_of({**SHOP, "api": (others, [2]), "none": ([route("none.test")], [])}))
    wildcard, get = bed.certificate("*.shop.test"), bed.client.get
    own = {host: bed.certificate(host) for host in ("shop.test", "none.test")}
    bed.set_certificates({**own, "unrouted.shop.test": wildcard}, "thumb")

    paths = {"": "1", "apix": "1", "API": "1", "api": "2", "api/": "2", "api/x?y": "2", "api?x": "2"}
    assert {path: get(f"https://shop.test/{path}").task for path in paths} == paths
    assert get("https://shop.test", {"Host": "SHOP.test.:443"}).task == "1"
    assert get("http://plain.test").task == get("http://shop.test/old").task == "2"
    assert replace(bed.client, address="::1").get("https://shop.test").task == "1"
    assert get("http://shop.test/a%20b?c=d")[::2] == (308, "https://shop.test/a%20b?c=d")
    assert get("https://none.test").status == 503
    assert get("https://shop.test/old").task == "2", "the host has a certificate"
    for host in ("other.test", "shop.test/api", "shop.testx", "shop", "x,shop.test", "shop.test,x", "", "."):
        assert get("https://shop.test", {"Host": host}).status in (400, 404), host
    for host in ("other.test", "plain.test", "unrouted.shop.test", "127.0.0.1"):
        with pytest.raises(ssl.SSLError, match=r"UNRECOGNIZED_NAME|HANDSHAKE_FAILURE"):
            get(f"https://{host}")

    assert get(f"http://shop.test{CHALLENGE}")[:2] == (200, "t" * 43 + ".thumb")
    assert get(f"http://other.test{CHALLENGE}").status == 404
    assert get(f"http://plain.test{CHALLENGE}").task == "2"
    assert {get(f"http://shop.test{CHALLENGE}{end}").status for end in ("<b>", "%0a", "/x", "t" * 99)} == {
        308
    }

    wait_until(
        "the error to be counted", lambda: any(each.server_errors for each in bed.proxy.read_traffic())
    )
    traffic = {each.host + each.path: each for each in bed.proxy.read_traffic()}
    assert (traffic["shop.test/api"].requests, traffic["shop.test/api"].server_errors) == (4, 0)
    errors = list(route_families(list(traffic.values())))[1]
    assert errors.values["none.test", "none", "5xx"] == 1
    status = Path(f"/proc/{bed.pid}/status").read_text()
    assert "Uid:\t0" not in status
    assert "CapEff:\t0000000000000000" in status
    assert not os.listdir(f"/proc/{bed.pid}/root")
    assert not [each for each in bed.run.glob("proxy/*.*") if "PRIVATE" in each.read_text()]


def test_forwarded_headers_count_only_from_trusted_load_balancers(bed: ProxyBed) -> None:
    serve_shop(bed)
    claimed = {
        "X-Forwarded-For": "192.0.2.1, 192.0.2.2",
        "X-Forwarded-Proto": "https",
        "X-Forwarded-Host": "a",
    }
    more = {"Forwarded": "for=a", "X-Real-IP": "a", "X_Forwarded_For": "a", "X-Forwarded-Port": "1"}

    def forwarded(url: str, headers: dict[str, str]) -> dict[str, list[str]]:
        sent = bed.client.get(f"{url}/headers", headers).sent_headers
        return {name: sent[name] for name in sent.keys() - {"host", "accept-encoding", "connection"}}

    true = {
        "x-forwarded-for": ["127.0.0.1"],
        "x-forwarded-proto": ["https"],
        "x-forwarded-host": ["shop.test"],
        "x-real-ip": ["127.0.0.1"],
    }
    bed.apply(table_of(SHOP, RouteSettings(trusted_proxies=("192.0.2.0/24", "2001:db8::/32"))))
    assert forwarded("https://shop.test", {**claimed, **more, "X-Forwarded-Proto": "http"}) == true
    assert bed.client.get("http://shop.test", claimed).status == 308

    bed.apply(table_of(SHOP, RouteSettings(trusted_proxies=("127.0.0.0/8",))))
    assert forwarded("https://shop.test", {}) == true
    assert forwarded("http://shop.test", {**claimed, "X-Real-IP": "a"}) == {
        "x-forwarded-for": ["192.0.2.1, 192.0.2.2, 127.0.0.1"],
        "x-forwarded-proto": ["https"],
        "x-forwarded-host": ["a"],
        "x-real-ip": ["192.0.2.2"],
    }


def test_it_outlives_the_agent_with_its_keys_and_is_started_again_if_it_dies(bed: ProxyBed) -> None:
    serve_shop(bed)
    pid, serial = bed.pid, bed.client.serial_number("shop.test")
    with bed.client.websocket("https://shop.test") as websocket:
        bed.stop_agent()
        assert bed.client.get("https://shop.test").task == "1"
        bed.start_agent()
        bed.apply(table_of({**SHOP, "new": ([route("new.test", plain_http=True)], [])}))
        assert (bed.pid, bed.client.serial_number("shop.test")) == (pid, serial)
        assert bed.client.get(f"http://shop.test{CHALLENGE}").text.endswith(".thumb")
        assert bed.client.get("http://new.test").status == 503
        assert echoes(websocket)

    bed.set_certificates({"shop.test": bed.certificate("shop.test")})
    assert bed.client.get(f"http://shop.test{CHALLENGE}").status == 308
    os.kill(pid, signal.SIGKILL)
    wait_until("another HAProxy", lambda: bed.pid != pid and bed.client.get("https://shop.test").task == "1")

    bed.apply(table_of({}))
    wait_until("it to end", lambda: not bed.api.is_listening())
    with pytest.raises(ConnectionRefusedError):
        bed.client.get("http://shop.test")


@pytest.mark.campaign
def test_a_task_can_be_killed_once_its_table_is_applied(bed: ProxyBed) -> None:
    serve_shop(bed)
    bed.start_tasks(99)
    chat = {"chat": ([route("chat.test", plain_http=True)], [99])}
    bed.apply(table_of({**SHOP, **chat}))
    with (
        bed.client.websocket("http://chat.test") as websocket,
        posting([bed.client], "https://shop.test") as posts,
    ):
        for task in range(2, 12):
            bed.start_tasks(task)
            routes = [route("shop.test"), route(f"n{task}.test")]
            bed.apply(table_of({"shop": (routes, [task]), **chat}, draining=[task - 1]))
            bed.tasks[task - 1].kill()
            bed.set_certificates({each.host: bed.certificate(each.host) for each in routes})
            wait_until("requests to the new task", lambda: posts.tasks[str(task)] > 20)  # noqa: B023
        assert echoes(websocket)
    assert not posts.lost
    assert posts.by_http2 > 20
    state = bed.api.read_state()
    assert (len(state.servers), len(state.stored), len(state.listed)) == (3, 2, 2), "nothing is left over"


@pytest.mark.campaign
def test_a_draining_task_keeps_its_requests_and_then_has_no_idle_connection(bed: ProxyBed) -> None:
    serve_shop(bed)
    bed.start_tasks(2)

    def connections() -> str:
        command = [
            "nsenter",
            f"--net={bed.namespace}",
            "ss",
            "-Htn",
            "state",
            "established",
            "src",
            "127.0.1.1",
        ]
        return subprocess.run(command, capture_output=True, text=True, check=True).stdout

    with closing(bed.client.connect("https://shop.test")) as kept:
        with bed.client.websocket("https://shop.test") as websocket:
            assert ask(kept).task == ask(kept).task == "1"
            bed.apply(table_of({"shop": ([route("shop.test")], [2])}, draining=[1]))
            assert ask(kept).task == "2"
            assert echoes(websocket)
            assert connections()
        wait_until("no connections", lambda: not connections())
        wait_until("the server to be deleted", lambda: len(bed.api.read_state().servers) == 1)
        bed.apply(table_of(SHOP))
        assert ask(kept).task == "1"


@pytest.mark.campaign
def test_a_refused_certificate_is_a_condition_and_the_others_are_served(bed: ProxyBed) -> None:
    serve_shop(bed)
    hosts = ("a.test", "b.test", "shop.test", "z.test")
    bed.apply(table_of({"shop": ([route(host) for host in hosts], [1])}))
    serial, good = bed.client.serial_number("shop.test"), {host: bed.certificate(host) for host in hosts}
    mismatched = good["shop.test"].split(b"\n\n")[0] + b"\n" + good["z.test"].split(b"\n\n")[1]
    bed.set_certificates(
        {**good, "a.test": b"x\n\nhelp\n", "b.test": good["b.test"] * 99, "shop.test": mismatched}
    )
    assert kinds(bed) == [conditions.CERTIFICATE_REFUSED]
    assert bed.client.serial_number("shop.test") == serial
    assert bed.client.get("https://z.test").task == "1"
    bed.set_certificates(good)
    wait_until(
        "all hosts", lambda: all(bed.client.get(f"https://{host}").task for host in hosts) and not kinds(bed)
    )
    assert bed.client.serial_number("shop.test") != serial


@pytest.mark.campaign
def test_a_taken_port_is_a_condition_until_it_is_free_or_another_is_chosen(bed: ProxyBed) -> None:
    bed.start_tasks(7, port=443)
    serve_shop(bed)
    (condition,) = bed.proxy.conditions()
    assert condition.kind == conditions.PROXY_PORT_TAKEN
    assert "listens on port 443" in condition.cause
    assert not condition.effect

    bed.apply(table_of(SHOP, RouteSettings(8080, 8443)))
    moved = replace(bed.client, http_port=8080, https_port=8443)
    assert moved.get("https://shop.test").task == "1"
    assert moved.get("http://shop.test:8080/a").location == "https://shop.test:8443/a"
    assert moved.get("http://shop.test/a").location == "https://shop.test/a"
    assert not kinds(bed)

    bed.apply(table_of(SHOP, RouteSettings(8080, 443)))
    assert kinds(bed) == [conditions.PROXY_PORT_TAKEN]
    bed.tasks[7].kill()
    wait_until("the usual port", lambda: bed.client.get("https://shop.test").task == "1" and not kinds(bed))


@pytest.mark.campaign
def test_without_haproxy_tables_are_applied_and_the_node_says_so(
    bed: ProxyBed, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patch:
        patch.setattr("covey.io.process._PLACES", str(bed.run))
        serve_shop(bed)
        assert kinds(bed) == [conditions.PROXY_MISSING]
    wait_until("it to be found", lambda: bed.client.get("https://shop.test").task == "1" and not kinds(bed))


@pytest.mark.campaign
def test_a_table_is_not_applied_while_haproxy_hangs(bed: ProxyBed) -> None:
    serve_shop(bed)
    pid = bed.pid
    os.kill(pid, signal.SIGSTOP)
    with pytest.raises(Unavailable):
        bed.apply(table_of({"shop": ([route("shop.test")], [])}))
    wait_until("a condition", lambda: kinds(bed) == [conditions.PROXY_FAILED])
    os.kill(pid, signal.SIGCONT)
    wait_until("the table", lambda: bed.client.get("https://shop.test").status == 503 and not kinds(bed))


@pytest.mark.campaign
def test_an_audit_finds_and_repairs_changes_by_hand(bed: ProxyBed) -> None:
    serve_shop(bed)
    (server,) = bed.api.read_state().servers
    bed.api.ask(f"set server {server} state maint; clear map {ROUTES}")
    assert {each.place for each in bed.wait(bed.proxy.audit).findings} == {f"server {server}", ROUTES}
    assert not bed.wait(lambda: bed.proxy.audit(repair=True)).findings
    assert bed.client.get("https://shop.test").task == "1"


@pytest.mark.campaign
def test_it_ends_when_the_node_opts_out_or_leaves(bed: ProxyBed) -> None:
    serve_shop(bed)
    bed.stop_agent()
    bed.start_agent(enabled=False)
    bed.apply(table_of(SHOP))
    assert not bed.api.is_listening()
    bed.stop_agent()

    bed.start_agent()
    bed.apply(table_of({"shop": ([route("shop.test", plain_http=True)], [1])}))
    with bed.client.websocket("http://shop.test") as websocket:
        bed.apply(table_of({}))
        assert echoes(websocket), "it finishes what is open"
        bed.stop_agent()
        bed.wait(lambda: HaproxyProcess(bed.run).stop(at_once=True))
        assert websocket.recv(1) == b""
    assert not list(bed.run.glob("proxy*"))


def test_the_challenges_of_a_host_that_is_not_ordered_for_go_to_its_tasks(bed: ProxyBed) -> None:
    serve_shop(bed)
    bed.set_certificates({"shop.test": bed.certificate("shop.test")}, "thumb", unordered=("shop.test",))
    assert bed.client.get(f"http://shop.test{CHALLENGE}")[::2] == (308, f"https://shop.test{CHALLENGE}")
    assert bed.client.get(f"https://shop.test{CHALLENGE}").task == "1"


def test_it_ends_while_the_node_is_denied_routes(bed: ProxyBed) -> None:
    serve_shop(bed)
    bed.set_certificates({}, denied=True)
    bed.apply(table_of({"shop": ([route("shop.test"), route("shop.test/api")], [1])}))
    assert not bed.api.is_listening()
    assert not kinds(bed)
    bed.set_certificates({"shop.test": bed.certificate("shop.test")})
    wait_until("an answer", lambda: bed.client.get("https://shop.test/api").task == "1")


@pytest.mark.campaign
def test_the_most_routes_are_served_and_can_all_be_replaced(bed: ProxyBed) -> None:
    bed.start_tasks(1)
    for name in ("a", "b"):
        hosts = [f"{name}{number}.test" for number in range(limits.routes_max)]
        bed.apply(table_of({name: ([route(host) for host in hosts], [1])}))
        bed.set_certificates({host: bed.certificate(host) for host in hosts})
        assert {bed.client.get(f"https://{host}").task for host in hosts[::50]} == {"1"}
        assert sum(each.requests for each in bed.proxy.read_traffic()) == len(hosts[::50])
        assert not kinds(bed)
    bed.apply(table_of({"b": ([route(host) for host in (*hosts, "more.test")], [1])}))
    assert "more routes than the 1000" in bed.proxy.conditions()[0].cause
    assert bed.client.get(f"https://{hosts[-1]}").task == "1"


def test_a_node_that_cannot_reach_an_encrypted_ingress_network_closes_its_ports(bed: ProxyBed) -> None:
    bed.stop_agent()
    bed.start_agent(can_encrypt=False)
    plain = table_of({"shop": ([route("shop.test")], [1])})
    bed.apply(plain)
    assert bed.api.is_listening()
    bed.apply(msgspec.structs.replace(plain, peers=(PeerRow("other"),)))
    assert not bed.api.is_listening()
    assert "cannot encrypt" in bed.proxy.conditions()[0].cause
