"""The records of challenges at a real name server, by RFC 2136 and by a provider of dns-lexicon."""

import asyncio
import os
import sysconfig
from collections.abc import Iterator
from pathlib import Path

import pytest

from covey.model.objects import ChallengeRecord
from covey.model.specs import StoredFileSpec
from manager.certificates.calls import (
    AddRecord,
    CallFailed,
    CheckRecord,
    RecordDone,
    RecordMissing,
    RecordNeeded,
    RemoveRecord,
)
from manager.certificates.dns_zones import DnsZone, read_zones
from manager.certificates.io.ca_calls import check_zones, make_call
from manager.certificates.io.dns_calls import locate, without_credentials
from manager.certificates.io.dns_provider import install_command
from tests.support.routes.name_server import KEY, NameServer, run_name_server

pytestmark = pytest.mark.programs

NAME = "_acme-challenge.shop.test"
HOST = f"127.53.{os.getpid() >> 8 & 255}.{os.getpid() & 255}"


@pytest.fixture(scope="module")
def started(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NameServer]:
    with run_name_server(tmp_path_factory.mktemp("dns"), HOST, 5300) as running:
        yield running


@pytest.fixture
def server(started: NameServer) -> NameServer:
    started.sql("delete from records where type is not 'SOA'")
    return started


def zones(text: str) -> tuple[DnsZone, ...]:
    return read_zones(StoredFileSpec(name="zones"), text.encode())


def ask(kind: type[AddRecord | CheckRecord | RemoveRecord], section: str) -> object:
    record = ChallengeRecord(name=NAME, value="-ours_")
    return asyncio.run(make_call(kind("shop.test", record, zones(section)[0])))


@pytest.mark.parametrize("provider", ["rfc2136", "powerdns"])
def test_each_change_can_be_repeated_and_leaves_other_values(server: NameServer, provider: str) -> None:
    zone = server.section("shop.test", provider)
    server.add(NAME, "TXT", '"theirs"')
    assert asyncio.run(check_zones(zones(zone))) is None
    assert isinstance(ask(CheckRecord, zone), RecordMissing)
    assert [ask(each, zone) for each in (AddRecord, AddRecord, CheckRecord)] == [RecordDone()] * 3
    assert server.texts() == [f'{NAME} "-ours_"', f'{NAME} "theirs"']
    assert [ask(RemoveRecord, zone) for _ in range(2)] == [RecordDone()] * 2
    assert server.texts() == [f'{NAME} "theirs"']


def test_all_name_servers_count(server: NameServer, tmp_path_factory: pytest.TempPathFactory) -> None:
    with run_name_server(tmp_path_factory.mktemp("dns"), HOST, 5310) as late:
        zone = server.section("shop.test", name_servers=f"{server.address}, {late.address}")
        ask(AddRecord, zone)
        assert ask(CheckRecord, zone) == RecordMissing(f"{late.address} does not have {NAME}")
        late.add(NAME, "TXT", '"-ours_"')
        assert ask(CheckRecord, zone) == RecordDone()
        assert ask(RemoveRecord, zone) == CallFailed("dns-provider", f"{late.address} still has it")
    assert asyncio.run(check_zones(zones(zone))) is None, "one server of two is enough"
    assert ask(CheckRecord, zone) == RecordMissing(f"{server.address} does not have {NAME}")
    ask(AddRecord, zone)
    assert getattr(ask(CheckRecord, zone), "only_unreachable", False)


@pytest.mark.parametrize(
    ("zone", "provider", "keys", "words"),
    [
        ("shop.test", "rfc2136", {"key_secret": "hunter22"}, "zone shop.test: "),
        ("shop.test", "powerdns", {"auth_token": "hunter22"}, "HTTP status 401"),
        ("shop.test", "powerdns", {"hunter22": "x"}, "this provider takes auth_token, pdns_server"),
        ("shop.test", "softlayer", {}, "install softlayer"),
        ("shop.test", "nobody", {}, "has no provider nobody"),
        ("www.shop.test", "rfc2136", {}, "has no zone www.shop.test"),
        ("third.test", "rfc2136", {}, "is not authoritative"),
    ],
)
def test_faults_show_before_any_order(
    server: NameServer, zone: str, provider: str, keys: dict[str, str], words: str
) -> None:
    failure = asyncio.run(check_zones(zones(server.section(zone, provider, **keys))))
    assert failure is not None
    assert words in failure.detail
    assert "hunter22" not in failure.detail


def test_with_the_package_an_extra_goes_where_upgrades_leave_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "covey-plugins.pth").write_text("/usr/local/lib/covey\n")
    monkeypatch.setattr(sysconfig, "get_path", {"purelib": str(tmp_path)}.get)
    assert install_command("route53") == "pip install --target /usr/local/lib/covey boto3"


def test_a_cname_is_followed_unless_it_is_that_of_a_wildcard(server: NameServer) -> None:
    def found(host: str) -> object:
        both = zones(server.section("shop.test") + server.section("other.test", "cname"))
        return asyncio.run(locate(both, host, "v"))

    server.add("*.shop.test", "CNAME", "balancer.third.test")
    server.add("_acme-challenge.other.test", "CNAME", "proof.shop.test")
    server.add("_acme-challenge.away.shop.test", "CNAME", "proof.third.test")
    server.add("_acme-challenge.loop.other.test", "CNAME", "_acme-challenge.loop.other.test")
    assert found("*.shop.test") == RecordNeeded("v", "shop.test", NAME)
    assert found("other.test") == RecordNeeded("v", "shop.test", "proof.shop.test")
    assert "has no CNAME record" in str(found("www.other.test"))
    assert "in any zone of the secret" in str(found("away.shop.test"))
    assert isinstance(found("loop.other.test"), CallFailed)


def test_the_words_of_a_provider_lose_credentials() -> None:
    (zone,) = zones("[shop.test]\nprovider = any\nauth_password = a b/c")
    said = f"refused a b/c at /a%20b/c/zones?session=short with {KEY}"
    assert without_credentials(said, zone) == "refused *** at /***/zones?*** with ***"


@pytest.mark.parametrize(
    ("provider", "keys"), [("rfc2136", {"server": f"{HOST}:5399"}), ("powerdns", {"auth_token": "wrong"})]
)
def test_a_refusal_has_written_nothing(server: NameServer, provider: str, keys: dict[str, str]) -> None:
    failure = ask(AddRecord, server.section("shop.test", provider, **keys))
    assert isinstance(failure, CallFailed)
    assert failure.wrote_nothing
