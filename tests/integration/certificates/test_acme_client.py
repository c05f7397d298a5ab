"""The calls to an ACME CA: with pebble, which validates nothing here, and with a server that answers as scripted."""

import asyncio
import json
import sys
import threading
import time
from collections.abc import Iterator
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from msgspec.structs import replace

from covey import limits
from covey.errors import FailedPrecondition
from covey.model.objects import AcmeAccount, AcmeOrder, AcmeSettings
from covey.model.route_certificates import AcmeRegistration
from manager.certificates import problems
from manager.certificates.calls import (
    AdvanceOrder,
    AskForHint,
    CallFailed,
    HintReceived,
    OrderCompleted,
    OrderPending,
    OrderPlaced,
    PlaceOrder,
)
from manager.certificates.io.acme_client import make_call, register
from manager.certificates.io.ca_calls import call_ca
from manager.certificates.io.keys import KEYS
from tests.support.hosts.pki import own_root
from tests.support.processes.ports import free_port
from tests.support.routes.host_certificates import host_certificate
from tests.support.routes.pebble import run_pebble
from tests.support.waiting import wait_until

HOST = "shop.test"
EAB_KEY = "c2VjcmV0LW9mLXRoZS10ZXN0LXdpdGgtMzItYnl0ZXM"
ERROR = "urn:ietf:params:acme:error:"
Script = dict[str, tuple[int, dict[str, str], object]]


@pytest.mark.programs
def test_an_account_is_bound_and_gets_a_certificate(tmp_path: Path) -> None:
    with run_pebble(
        tmp_path,
        f"127.0.0.1:{free_port()}",
        f"127.0.0.1:{free_port()}",
        variables={"PEBBLE_VA_ALWAYS_VALID": "1"},
        externalAccountBindingRequired=True,
        externalAccountMACKeys={"kid": EAB_KEY},
    ) as pebble:
        key = KEYS.new_key()
        wanted = AcmeRegistration(
            pebble.directory, pebble.ca_file.read_text(), "a@shop.test", True, "kid", EAB_KEY
        )
        with pytest.raises(FailedPrecondition, match=r"read the CA's terms at data:.*, then add --agree-tos"):
            register(replace(wanted, agrees_to_terms=False), key)
        for wrong, code in (
            (replace(wanted, ca_pem=own_root()[0]), problems.UNTRUSTED),
            (replace(wanted, ca_pem=""), problems.UNTRUSTED),
            (replace(wanted, eab_key_id="", eab_key=""), "externalAccountRequired"),
            (replace(wanted, eab_key=EAB_KEY[::-1]), "unauthorized"),
        ):
            assert getattr(register(wrong, key), "code", None) == code
        account = register(wanted, key)
        assert isinstance(account, AcmeAccount)
        again = register(replace(wanted, email="b@shop.test", eab_key_id="", eab_key=""), key)
        assert again == replace(account, settings=replace(account.settings, email="b@shop.test"))

        placed = make_call(PlaceOrder(HOST, account, AcmeOrder(KEYS.new_key())))
        assert isinstance(placed, OrderPlaced)
        advance = AdvanceOrder(HOST, account, AcmeOrder(KEYS.new_key(), placed.url))
        wait_until("the end of the order", lambda: not isinstance(make_call(advance), OrderPending))
        done = make_call(advance)  # as by a new leader, if the old one died before its commit
        assert isinstance(done, OrderCompleted)
        assert (done.keyed.key_pem, pebble.orders, pebble.issued) == (advance.order.key_pem, 1, 1)
        assert getattr(make_call(AskForHint(HOST, account, done.keyed.chain_pem)), "renew_at_ns", None) == 0
        other_key = replace(advance, order=AcmeOrder(KEYS.new_key(), placed.url))
        assert getattr(make_call(other_key), "code", None) == problems.UNUSABLE
    assert getattr(make_call(advance), "code", None) == problems.UNREACHABLE


@pytest.fixture
def scripted() -> Iterator[tuple[AcmeAccount, Script]]:
    """An account at a server that gives the scripted status, headers and body for the first part of a path.

    With the status 0 it does not answer.
    """
    script: Script = {}

    class Handler(BaseHTTPRequestHandler):
        def answer(self) -> None:
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            status, headers, body = script[self.path.split("/")[1]]
            if not status:
                self.rfile.read()  # until the client gives up
                return
            self.send_response(status)
            for name, value in {"Replay-Nonce": "bm9uY2U", **headers}.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write((body if isinstance(body, str) else json.dumps(body)).encode())

        do_GET = do_HEAD = do_POST = answer  # noqa: N815

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        url = f"http://127.0.0.1:{server.server_port}"
        parts = ("newNonce", "newOrder", "renewalInfo")
        script.update(directory=(200, {}, {each: f"{url}/{each}" for each in parts}), newNonce=(200, {}, ""))
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield AcmeAccount(AcmeSettings(f"{url}/directory"), url, KEYS.new_key()), script
        server.shutdown()


def test_a_hint_gives_a_time_in_its_window(scripted: tuple[AcmeAccount, Script]) -> None:
    account, script = scripted
    start, end = datetime(2040, 1, 1, tzinfo=UTC), datetime(2040, 1, 2, tzinfo=UTC)
    window = {"suggestedWindow": {"start": start.isoformat(), "end": end.isoformat()}}
    script["renewalInfo"] = 200, {"Retry-After": "7200"}, window
    before_s = time.time()
    hint = make_call(AskForHint(HOST, account, host_certificate(HOST)[0]))
    assert isinstance(hint, HintReceived)
    assert start.timestamp() <= hint.renew_at_ns / 1e9 <= end.timestamp()
    assert before_s <= hint.next_at_ns / 1e9 - 7_200 <= time.time()


@pytest.mark.parametrize(
    ("status", "retry_after", "body", "code", "retry_at_s"),
    [
        (429, "Sun, 01 Jan 2040 00:00:00 GMT", {"type": f"{ERROR}rateLimited"}, "rateLimited", 2_208_988_800),
        (503, "soon", "<html>", "serverInternal", 0),
        (503, "9" * 400, "<html>", "serverInternal", 0),
        (400, "", {"type": f"{ERROR}badNonce"}, "badNonce", 0),
        (404, "", "<html>", problems.NOT_UNDERSTOOD, 0),
        (201, "", [], problems.NOT_UNDERSTOOD, 0),
        (400, "", {"type": 1, "detail": ["x"]}, "1", 0),
    ],
)
def test_any_answer_becomes_a_failure_with_a_cause(
    scripted: tuple[AcmeAccount, Script],
    status: int,
    retry_after: str,
    body: object,
    code: str,
    retry_at_s: int,
) -> None:
    account, script = scripted
    script["newOrder"] = status, {"Retry-After": retry_after}, body
    failure = make_call(PlaceOrder(HOST, account, AcmeOrder()))
    assert isinstance(failure, CallFailed)
    assert (failure.code, failure.retry_at_ns // 10**9, type(failure.detail)) == (code, retry_at_s, str)


def test_the_address_of_a_failed_validation_is_read(scripted: tuple[AcmeAccount, Script]) -> None:
    account, script = scripted
    challenge = {
        "type": "http-01",
        "url": account.url,
        "token": "a" * 43,
        "status": "invalid",
        "error": {"type": f"{ERROR}connection", "detail": "Timeout during connect"},
        "validationRecord": [{"addressUsed": "2001:db8:0::1"}],
    }
    script["order"] = 200, {}, {"status": "invalid", "authorizations": [f"{account.url}/authz"]}
    script["authz"] = 200, {}, {"status": "invalid", "challenges": [{"type": "new-01"}, challenge]}
    failure = make_call(AdvanceOrder(HOST, account, AcmeOrder(url=f"{account.url}/order")))
    assert failure == CallFailed("connection", "Timeout during connect", True, address="2001:db8::1")


def http_challenge(url: str, status: str, error: str = "") -> dict[str, object]:
    failed = {"error": {"type": f"{ERROR}{error}", "detail": "its words"}} if error else {}
    return {"type": "http-01", "url": f"{url}/challenge", "token": "a" * 43, "status": status, **failed}


@pytest.mark.parametrize(
    ("read", "answered", "expected"),
    [
        (("pending",), ("pending", "connection"), CallFailed("connection", "its words")),
        (
            ("pending",),
            ("invalid", "rejectedIdentifier"),
            CallFailed(problems.WRONG_ANSWER, "its words", True),
        ),
        (("pending",), None, OrderPending()),
        (("pending", "connection"), None, CallFailed("connection", "its words")),
        (("pending", "connection"), ("valid",), OrderPending()),
        (("processing", "dns"), None, CallFailed("dns", "its words")),
        (("invalid", "dns"), None, CallFailed("dns", "its words", True)),
    ],
)
def test_a_challenge_tells_its_error_while_its_authorization_is_pending(
    scripted: tuple[AcmeAccount, Script],
    monkeypatch: pytest.MonkeyPatch,
    read: tuple[str, ...],
    answered: tuple[str, ...] | None,
    expected: object,
) -> None:
    account, script = scripted
    script["order"] = 200, {}, {"status": "pending", "authorizations": [f"{account.url}/authz"]}
    script["authz"] = 200, {}, {"status": "pending", "challenges": [http_challenge(account.url, *read)]}
    script["challenge"] = (200, {}, http_challenge(account.url, *answered)) if answered else (0, {}, "")
    monkeypatch.setattr("manager.certificates.io.acme_client.REQUEST_TIMEOUT_S", 1)
    assert make_call(AdvanceOrder(HOST, account, AcmeOrder(url=f"{account.url}/order"))) == expected


def test_a_call_that_stalls_is_left_behind(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "acme_call_timeout_s", 0.01)
    released = threading.Event()
    failure = asyncio.run(call_ca(lambda _: released.wait()))
    released.set()
    assert failure == CallFailed(problems.UNREACHABLE, "no answer within 0.01 s")


def test_without_the_package_the_message_says_how_to_install_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delitem(sys.modules, "manager.certificates.io.acme_client")
    monkeypatch.setitem(sys.modules, "acme", None)
    failure = asyncio.run(call_ca(lambda _: None))
    assert failure is not None
    assert (failure.code, failure.detail.endswith("-m pip install acme")) == (problems.NO_PACKAGE, True)
