"""Rounds for address records at a real name server: by RFC 2136, by its API, and by mocks of providers."""

import asyncio
import os
from collections.abc import Iterator
from pathlib import Path
from typing import TypeVar

import pytest
from msgspec.structs import replace

from covey.errors import Unavailable
from covey.model.objects import PublishedName
from covey.model.routing.address_records import WantedAddresses
from covey.model.specs import StoredFileSpec
from manager.address_records.dns_calls import make_call
from manager.address_records.record_loop import drive
from manager.address_records.rounds import (
    CallProvider,
    ConfirmLead,
    NameKeeper,
    RecordCall,
    RecordsFault,
    RecordSteps,
    ask_servers,
    call_provider,
    checked_list,
)
from manager.certificates.dns_zones import DnsZone, read_zones
from manager.certificates.io.dns_calls import call_provider as run_provider
from tests.support.routes.name_server import NameServer, run_name_server
from tests.support.routes.provider_apis import ZONE
from tests.support.routes.provider_mocks import (
    LOGINS,
    PROXY_ADDRESS,
    READ_TOKEN,
    WRITE_TOKEN,
    Providers,
    run_providers,
)

pytestmark = pytest.mark.programs

T = TypeVar("T")
HOST = f"127.54.{os.getpid() >> 8 & 255}.{os.getpid() & 255}"
A, B, C, SIX, FOREIGN = "192.0.2.1", "192.0.2.2", "192.0.2.3", "2001:db8::1", "198.51.100.9"
LEXICON = ("powerdns", "cloudflare", "hetzner")
TTLS_S = dict.fromkeys(LOGINS, 60) | {"desec": 3600, "gandi": 300, "porkbun": 600}
SLOW = pytest.mark.campaign  # each call starts a process
WILDCARD = f"*.{ZONE}"
QUICK = {("route53", WILDCARD), ("desec", ZONE)}
PROVIDERS = ["rfc2136", *(pytest.param(each, marks=SLOW) for each in LEXICON)]


@pytest.fixture(scope="module")
def started(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Providers]:
    folder = tmp_path_factory.mktemp("dns")
    with run_name_server(folder, HOST, 5300) as server, run_providers(folder, server) as providers:
        yield providers


@pytest.fixture(autouse=True)
def server(started: Providers, monkeypatch: pytest.MonkeyPatch) -> NameServer:
    started.server.sql("delete from records where type is not 'SOA'")
    started.requests.clear()
    started.proxied.clear()
    started.denied, started.are_private = "", (False,)
    for name, value in started.environment.items():
        monkeypatch.setenv(name, value)
    return started.server


def zone_at(server: NameServer, provider: str, **keys: str) -> DnsZone:
    keys = dict.fromkeys(LOGINS.get(provider, ()), WRITE_TOKEN) | keys
    return read_zones(StoredFileSpec(name="zones"), server.section(ZONE, provider, **keys).encode())[0]


def wanting(*present: str, absent: tuple[str, ...] = ()) -> WantedAddresses:
    return WantedAddresses(frozenset(present), frozenset(absent), frozenset(present))


def run(zone: DnsZone, steps: RecordSteps[T], wanted: WantedAddresses | None = None) -> T:
    async def make(call: RecordCall) -> object:
        return wanted if isinstance(call, ConfirmLead) else await make_call(zone, call)

    return asyncio.run(drive(steps, make))


def keep(zone: DnsZone, name: str, wanted: WantedAddresses, rounds: int = 1) -> PublishedName:
    keeper = NameKeeper(stored := PublishedName(name), zone, 0)
    for _ in range(rounds):
        run(zone, keeper.round(wanted, 0), wanted)
        stored = keeper.finish(stored, 0, 1)
    return stored


def check(zone: DnsZone, name: str) -> frozenset[str]:
    return run(zone, checked_list(name, zone, run(zone, ask_servers(name)), None))


@pytest.mark.parametrize(
    ("provider", "name"),
    [
        pytest.param(provider, name, marks=[SLOW] * (provider != "rfc2136" and name != ZONE))
        for provider in ("rfc2136", *LEXICON)
        for name in (ZONE, f"www.{ZONE}", f"*.{ZONE}")
    ],
)
def test_a_round_adds_removes_and_lowers_the_ttl_and_leaves_all_else(
    server: NameServer, provider: str, name: str
) -> None:
    for each in (A, B):
        server.add(name, "A", each, 3600)
    server.add(f"mail.{ZONE}", "A", B, 3600)
    stored = keep(zone_at(server, provider), name, wanting(A, C, SIX, absent=(B,)))
    assert server.addresses(name) == [f"{A} 60", f"{C} 60", f"{SIX} 60"]
    assert server.addresses(f"mail.{ZONE}") == [f"{B} 3600"]
    assert (stored.addresses, stored.ttl_s, stored.is_settled) == ((A, C, SIX), 60, True)


@pytest.mark.parametrize("provider", PROVIDERS)
def test_foreign_and_last_addresses_stay(server: NameServer, provider: str) -> None:
    for each in (A, B, FOREIGN):
        server.add(ZONE, "A", each)
    zone = zone_at(server, provider)
    keep(zone, ZONE, wanting(absent=(A, B)))
    assert len(server.addresses(ZONE)) == 3
    keep(zone, ZONE, wanting(A, absent=(B,)))
    assert server.addresses(ZONE) == [f"{A} 60", f"{FOREIGN} 60"]


@pytest.mark.parametrize("provider", PROVIDERS)
def test_a_name_below_a_wildcard_gets_records_of_its_own(server: NameServer, provider: str) -> None:
    for each in (A, FOREIGN):
        server.add(f"*.{ZONE}", "A", each)
    zone, name = zone_at(server, provider), f"www.{ZONE}"
    assert check(zone, name) == frozenset()
    keep(zone, name, wanting(A, B))
    assert server.addresses(name) == [f"{A} 60", f"{B} 60"]
    assert server.addresses(f"*.{ZONE}") == [f"{A} 60", f"{FOREIGN} 60"]


def write_test(zone: DnsZone, name: str = ZONE) -> None:
    run(zone, call_provider(CallProvider(name, "test")))


@pytest.mark.parametrize(
    ("provider", "name"),
    [
        pytest.param(provider, name, marks=[SLOW] * ((provider, name) not in QUICK))
        for provider in LOGINS
        for name in (ZONE, WILDCARD)
    ],
)
def test_one_of_two_hosts_is_lost_and_returns(server: NameServer, provider: str, name: str) -> None:
    for each, address in ((name, A), (name, B), (name, SIX), (f"mail.{ZONE}", B)):
        server.add(each, "AAAA" if address == SIX else "A", address, 7200)
    zone, ttl_s = zone_at(server, provider), TTLS_S[provider]
    assert check(zone, name) == {A, B, SIX}
    write_test(zone, name)
    assert server.addresses(name) == [f"{each} 7200" for each in (A, B, SIX)]
    keeper = NameKeeper(stored := PublishedName(name), zone, 0)
    for wanted in (wanting(A, B, SIX), wanting(A, absent=(B, SIX)), wanting(A, B, SIX)):
        run(zone, keeper.round(wanted, 0), wanted)
        stored = keeper.finish(stored, 0, 1)
        assert server.addresses(name) == [f"{each} {ttl_s}" for each in sorted(wanted.present)]
        assert (stored.is_settled, stored.error) == (True, "")
    assert server.sql("select name || ' ' || ttl from records where name <> ? and type like 'A%'", name) == [
        f"mail.{ZONE} 7200"
    ]


@pytest.mark.parametrize(
    "provider", ["rfc2136", *(pytest.param(each, marks=SLOW) for each in ("powerdns", *LOGINS))]
)
def test_the_write_test_leaves_nothing_and_fails_without_rights(server: NameServer, provider: str) -> None:
    server.add(ZONE, "A", A, 3600)
    write_test(zone_at(server, provider))
    assert server.sql("select content || ' ' || ttl from records where type in ('A', 'TXT')") == [f"{A} 3600"]
    keys = dict.fromkeys(LOGINS.get(provider, ["auth_token"]), READ_TOKEN)
    with pytest.raises(RecordsFault, match="does not take a test change") as refused:
        write_test(zone_at(server, provider, **({"key_name": "stranger"} if provider == "rfc2136" else keys)))
    assert "*** may not do that" in refused.value.detail if provider in LOGINS else refused.value.detail
    assert READ_TOKEN not in refused.value.detail


@pytest.mark.parametrize(
    ("provider", "denied", "reason"),
    [
        ("route53", "A+ .*", "(AccessDenied)"),  # a key for certificates
        ("digitalocean", ".*", f"it gives no reason, but lists {A}, {B} for "),
        pytest.param("route53", f"A {ZONE}", "(AccessDenied)", marks=SLOW),
        pytest.param("desec", f"A {ZONE}", "Insufficient token permissions", marks=SLOW),
        pytest.param("hetzner", ".*", "the zone is locked", marks=SLOW),
    ],
)
def test_a_change_that_is_not_made_fails_with_its_reason(
    server: NameServer, started: Providers, provider: str, denied: str, reason: str
) -> None:
    for each in (A, B):
        server.add(ZONE, "A", each)
    started.denied, zone = denied, zone_at(server, provider)
    for call in (CallProvider(ZONE, "test"), CallProvider(ZONE, "remove", frozenset({A}))):
        with pytest.raises(RecordsFault) as refused:
            run(zone, call_provider(call))
        assert reason in refused.value.detail
    assert server.addresses(ZONE) == [f"{A} 60", f"{B} 60"]


def test_a_key_for_other_names_is_told_the_scratch_name(server: NameServer, started: Providers) -> None:
    started.denied = "A .*covey-write-test.*"
    with pytest.raises(RecordsFault, match="test change; check the credentials") as refused:
        write_test(zone_at(server, "desec"), WILDCARD)
    assert refused.value.detail.startswith(f"for the A records of *.covey-write-test.{ZONE}: HTTP status 403")


@pytest.mark.parametrize("are_private", [(True, False), pytest.param((True,), marks=SLOW)])
def test_a_private_zone_at_route_53_is_taken_only_if_there_is_no_public_one(
    server: NameServer, started: Providers, are_private: tuple[bool, ...]
) -> None:
    server.add(ZONE, "A", A)
    started.are_private = are_private
    assert check(zone_at(server, "route53"), ZONE) == {A}


@SLOW
def test_the_ttl_of_an_address_that_is_listed_twice_is_lowered(server: NameServer) -> None:
    for each in (A, A, B):
        server.add(ZONE, "A", each, 3600)
    assert keep(zone_at(server, "digitalocean"), ZONE, wanting(A, B)).ttl_s == 60


@SLOW
def test_a_challenge_that_route_53_refuses_has_its_reason(server: NameServer, started: Providers) -> None:
    started.denied = "TXT .*"
    with pytest.raises(Unavailable, match="AccessDenied"):
        asyncio.run(run_provider(zone_at(server, "route53"), action="add", name=f"_c.{ZONE}", value="v"))


@SLOW
@pytest.mark.parametrize("provider", ["desec", "hetzner"])
def test_a_refused_login_has_its_reason(server: NameServer, provider: str) -> None:
    with pytest.raises(RecordsFault) as refused:
        check(zone_at(server, provider, auth_token="wrong"), ZONE)
    assert "a stranger may not do that" in refused.value.detail


@SLOW
def test_an_alias_is_refused(server: NameServer) -> None:
    server.add(ZONE, "ALIAS", "balancer.other.test")
    with pytest.raises(Unavailable, match=r"alias of balancer\.other\.test; replace"):
        asyncio.run(make_call(zone_at(server, "route53"), CallProvider(ZONE, "list")))


@pytest.mark.parametrize("name", [ZONE, WILDCARD])
def test_a_name_that_the_provider_does_not_list_is_refused(server: NameServer, name: str) -> None:
    server.add(name, "A", A)
    steps = checked_list(name, zone := zone_at(server, "rfc2136"), run(zone, ask_servers(name)), None)
    next(steps)
    with pytest.raises(RecordsFault, match="cannot find an apex or a wildcard there: leave the name out"):
        steps.send(frozenset())


def test_a_wildcard_below_a_wildcard_is_new(server: NameServer) -> None:
    server.add(WILDCARD, "A", A)
    assert check(zone_at(server, "rfc2136"), f"*.eu.{ZONE}") == frozenset()


def test_a_name_behind_a_proxy_is_refused_and_never_written(server: NameServer, started: Providers) -> None:
    server.add(ZONE, "A", PROXY_ADDRESS, 300)
    started.proxied[ZONE], zone = A, zone_at(server, "cloudflare")
    with pytest.raises(RecordsFault, match=f"give {PROXY_ADDRESS}, but the provider lists {A}; .* a proxy"):
        check(zone, ZONE)
    assert not keep(zone, ZONE, wanting(A, B)).is_settled
    assert {each.split()[0] for each in started.requests} == {"GET"}


def test_at_rest_the_provider_is_not_called(server: NameServer, started: Providers) -> None:
    server.add(ZONE, "A", A)
    assert keep(zone_at(server, "hetzner"), ZONE, wanting(A, absent=(B,)), rounds=3).is_settled
    assert started.requests == []


@pytest.mark.parametrize("owner", [f"www.{ZONE}", WILDCARD])
def test_a_cname_is_refused(server: NameServer, owner: str) -> None:
    server.add(owner, "CNAME", ZONE)
    with pytest.raises(RecordsFault) as refused:
        check(zone_at(server, "rfc2136"), f"www.{ZONE}")
    assert refused.value.detail == (
        f"www.{ZONE} is a CNAME, itself or through a wildcard; remove that record, or give its target, {ZONE}"
    )


def test_a_name_in_a_delegated_zone_is_refused_with_advice(server: NameServer) -> None:
    server.add(f"sub.{ZONE}", "NS", f"ns.{ZONE}")
    with pytest.raises(RecordsFault) as refused:
        check(zone_at(server, "rfc2136"), f"www.sub.{ZONE}")
    assert f"servers of sub.{ZONE}; give a delegated zone its own section" in refused.value.detail


def test_the_round_that_corrects_the_records_ends_their_problem(server: NameServer) -> None:
    zone, stored = zone_at(server, "rfc2136"), PublishedName(ZONE, error="the old key was refused")
    keeper = NameKeeper(stored, zone, 0, is_new_login=True)
    run(zone, keeper.round(wanting(A), 0), wanting(A))
    assert (server.addresses(ZONE), keeper.finish(stored, 0, 1).error) == ([f"{A} 60"], "")


def test_a_secondary_that_is_behind_is_named_and_holds_up_no_withdrawal(
    server: NameServer, tmp_path: Path
) -> None:
    with run_name_server(tmp_path, HOST, 5310) as behind:
        for where, addresses in ((server, (A, B)), (behind, (A, B, FOREIGN))):
            for each in addresses:
                where.add(ZONE, "A", each)
        zone = zone_at(server, "rfc2136", name_servers=f"{server.address} {behind.address}")
        stored = keep(replace(zone, timeout_ns=0), ZONE, wanting(A, C, absent=(B,)))
    assert server.addresses(ZONE) == [f"{A} 60", f"{C} 60"]
    assert f": {behind.address} still gives {B}, and lacks {C}; " in stored.error


def test_the_ttl_of_an_address_is_lowered_once_it_is_a_nodes(server: NameServer) -> None:
    server.add(ZONE, "A", A)
    server.add(ZONE, "AAAA", SIX, 600)
    keeper = NameKeeper(PublishedName(ZONE), zone := zone_at(server, "rfc2136"), 0)
    for wanted, ttl_s in ((wanting(A), 600), (wanting(A, SIX), 60)):
        run(zone, keeper.round(wanted, 0), wanted)
        assert server.addresses(ZONE) == [f"{A} 60", f"{SIX} {ttl_s}"]


def test_a_late_update_does_not_remove_what_has_become_the_last_address(server: NameServer) -> None:
    server.add(ZONE, "A", B)
    late = CallProvider(ZONE, "remove", frozenset({B}), expected=frozenset({A, B}))
    with pytest.raises(Unavailable, match="changed meanwhile"):
        asyncio.run(make_call(zone_at(server, "rfc2136"), late))
    assert server.addresses(ZONE) == [f"{B} 60"]


@SLOW
def test_a_disabled_record_replaces_no_address(server: NameServer) -> None:
    for each in (A, B):
        server.add(ZONE, "A", each)
    server.sql("update records set disabled = 1 where content = ?", A)
    keep(zone_at(server, "powerdns"), ZONE, wanting(A, absent=(B,)))
    assert server.addresses(ZONE) == [f"{A} 60"]
