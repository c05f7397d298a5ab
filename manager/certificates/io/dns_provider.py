"""A program that changes TXT and address records by dns-lexicon, or checks a login. It imports nothing of Covey.

It reads a request as JSON from standard input. It prints why it has failed, or the addresses that it was asked about.
Providers block, and many have no timeout, so they get a process that can be killed.

Lexicon's `Client` is not used. It guesses the zone, by the host's resolver or by a list that it downloads.
"""

import json
import logging
import os
import sys
import sysconfig
import threading
import time
from argparse import ArgumentParser
from collections.abc import Set
from importlib import import_module
from ipaddress import ip_address
from logging.handlers import BufferingHandler
from pathlib import Path
from typing import Any

NOT_BEGUN = 3  # the exit code of a failure before any change was asked for
FAILED = 4
WRITE_TEST = "covey-write-test"  # some providers refuse an underscore in the name of an A record

_TEST_ADDRESSES = ("192.0.2.1", "192.0.2.2")  # RFC 5737: no host has them
_DEFAULTS = {"gandi": {"api_protocol": "rest"}}  # Lexicon's default, XML-RPC, does not reach LiveDNS
_LOGGED = BufferingHandler(1_000)  # some providers do not raise a refusal, but log it


class _Unfit(Exception):
    """The provider cannot be used, or has not made a change. The message is complete."""


def _logged_errors() -> str:
    errors = ((each.getMessage(), each.exc_info[1] if each.exc_info else None) for each in _LOGGED.buffer)
    return "; ".join(f"{text}: {error}" if error else text for text, error in errors)


def _options(provider: Any, given: dict[str, str]) -> dict[str, Any]:
    """Give the options the types and defaults that they have on Lexicon's command line."""
    parser = ArgumentParser(add_help=False, exit_on_error=False)
    provider.configure_parser(parser)
    known = {action.dest: action for action in parser._actions}
    if given.keys() - known.keys():
        raise ValueError(f"a key is not known; this provider takes {', '.join(known)}")
    options = {name: action.default for name, action in known.items()}
    for name, text in given.items():
        convert: Any = known[name].type or str
        options[name] = text.lower() in ("true", "yes", "1") if known[name].nargs == 0 else convert(text)
    return options


def install_command(provider: str) -> str:
    """An upgrade replaces the environment of the Debian package, but not the folder that extends it."""
    extension = Path(sysconfig.get_path("purelib"), "covey-plugins.pth")
    pip = (
        f"pip install --target {extension.read_text().strip()}"
        if extension.exists()
        else f"pip --python {sys.executable} install"
    )
    return " ".join([pip, *import_module("lexicon._private.discovery").list_extras(provider)])


def _check_hetzner_action(action: dict[str, Any]) -> bool:
    """Lexicon would drop the reason."""
    if action["status"] != "success":
        raise _Unfit(f"its action has failed: {json.dumps(action.get('error'))}")
    return True


def _choose_public_zone(provider: Any) -> None:
    """A private zone at Route 53 often has the name of the public one, and Lexicon would take the first."""
    provider.private_zone = "false"
    try:
        provider.authenticate()
    except import_module("lexicon.exceptions").AuthenticationError:  # there is no public one
        provider.private_zone = "true"
        provider.authenticate()


def _log_in(zone: dict[str, Any], ttl_s: int) -> Any:
    discovery, name = import_module("lexicon._private.discovery"), zone["provider"]
    if name not in discovery.find_providers():
        raise _Unfit(f"dns-lexicon has no provider {name}")
    if discovery.find_missing_extras(name):
        raise _Unfit(f"on all managers, run (with python3-pip): {install_command(name)}")
    kind = discovery.load_provider_module(name).Provider
    settings = {
        "provider_name": name,
        "domain": zone["name"],
        "ttl": ttl_s,
        name: _options(kind, _DEFAULTS.get(name, {}) | zone["options"]),
    }
    provider = kind(import_module("lexicon.config").ConfigResolver().with_dict(settings))
    if name == "hetzner":
        provider._hetzner_impl._was_action_successful = _check_hetzner_action
    if name == "route53" and not zone["options"].keys() & {"private_zone", "zone_id"}:
        _choose_public_zone(provider)
    else:
        provider.authenticate()
    return provider


class _Records:
    """The A or the AAAA records of one name, at a provider where they are changed one by one."""

    def __init__(self, provider: Any, zone: dict[str, Any], name: str, kind: str) -> None:
        self._provider, self._zone, self._full_name, self._kind = provider, zone, name, kind
        self._ttl_s: int = zone["address_ttl_s"]
        self._spellings = {name, *(("", "@", f"@.{name}") if name == zone["name"] else ())}
        # Lexicon finds a name only in the provider's spelling.
        if name == zone["name"] and zone["provider"] in ("digitalocean", "gandi", "hetzner"):
            name = "@"
        self._name = name.replace("*", "\\052") if zone["provider"] == "route53" else name
        self.found = self._read()

    def _is_own(self, name: str) -> bool:
        return name.lower().removesuffix(".").replace("\\052", "*") in self._spellings

    def _read(self) -> dict[str, dict[str, Any]]:
        """Return the records by their addresses. Not all providers heed the filters."""
        found = dict[str, dict[str, Any]]()
        self._rows = list[tuple[str, dict[str, Any]]]()  # some providers keep an address twice
        for each in self._provider.list_records(self._kind, self._name):
            if each["type"] == self._kind and self._is_own(each["name"]):
                try:
                    address = str(ip_address(each["content"]))
                except ValueError:
                    raise _Unfit(
                        f"it is an alias of {each['content'].rstrip('.')}; replace that by addresses"
                    ) from None
                found[address] = each
                self._rows.append((address, each))
        sets = self._powerdns_sets() if self._zone["provider"] == "powerdns" else []
        disabled = {str(ip_address(e["content"])) for each in sets for e in each["records"] if e["disabled"]}
        return {address: each for address, each in found.items() if address not in disabled}

    def _powerdns_sets(self) -> list[dict[str, Any]]:
        sets = self._provider.zone_data()["rrsets"]
        return [each for each in sets if each["type"] == self._kind and self._is_own(each["name"])]

    def change(self, action: str, addresses: Set[str]) -> None:
        """Add or remove addresses, or lower their TTL; and read the result back."""
        before = set(self.found)
        wanted = {"add": before | addresses, "remove": before - addresses, "ttl": before}[action]
        self._write(wanted, addresses if action == "ttl" else set())
        self.found = self._read()
        if self.found.keys() != wanted or (action == "ttl" and _logged_errors()):
            listed, asked = (", ".join(sorted(each)) or "nothing" for each in (self.found, wanted))
            raise _Unfit(
                _logged_errors()
                or f"it gives no reason, but lists {listed} for {self._full_name}, not {asked}"
            )

    def rewrite(self) -> None:
        """Prove the right to change this very name, where that is possible without a change."""

    def _write(self, wanted: Set[str], to_lower: Set[str]) -> None:
        missing = sorted(wanted - self.found.keys())
        # Hetzner refuses a record whose TTL is not that of its set.
        if to_lower or (missing and self._zone["provider"] == "hetzner"):
            self._set_ttl(to_lower)
        for address in missing:
            self._provider.create_record(self._kind, self._name, address)
        for address in sorted(
            self.found.keys() - wanted
        ):  # each by its value: without one, providers remove all
            self._provider.delete_record(None, self._kind, self._name, self.found[address]["content"])

    def _set_ttl(self, addresses: Set[str]) -> None:
        """`update_record` is used only where it is known not to replace the whole set."""
        provider, kind, name = self._provider, self._kind, self._name
        other = [(address, e) for address, e in self._rows if str(e.get("ttl")) != str(self._ttl_s)]
        own = [each for address, each in other if address in addresses]
        cloud: Any = getattr(provider, "_hetzner_impl", None)
        if hasattr(cloud, "_rrset_url"):
            if other:
                url = f"{cloud._rrset_url(name, kind)}/actions/change_ttl"
                cloud._wait_for_action(cloud._post(url, {"ttl": self._ttl_s})["action"])
        elif self._zone["provider"] == "powerdns":
            if own:  # Lexicon writes the set back with the TTL that it has read
                self._powerdns_sets()[0]["ttl"] = self._ttl_s
                provider.create_record(kind, name, own[0]["content"])
        elif self._zone["provider"] in ("cloudflare", "digitalocean", "porkbun"):
            for each in own:
                provider.update_record(each["id"], kind, name, each["content"])
        elif len(self.found.keys() & addresses) > 1:  # one at a time, so another one is always there
            for each in own:
                provider.delete_record(None, kind, name, each["content"])
                provider.create_record(kind, name, each["content"])


class _RecordSet(_Records):
    """Records that one request writes together with their TTL.

    Lexicon's methods would lose that TTL at Gandi, the apex at deSEC, and the reason of a refusal at Route 53.
    """

    def rewrite(self) -> None:
        if self.found:
            self._put([each["content"] for each in self.found.values()], self._present_ttl_s())

    def _present_ttl_s(self) -> int:
        return next((int(each["ttl"]) for each in self.found.values()), self._ttl_s)

    def _write(self, wanted: Set[str], to_lower: Set[str]) -> None:
        if wanted or self.found:
            self._put(sorted(wanted), min(self._present_ttl_s(), self._ttl_s))

    def _put(self, values: list[str], ttl_s: int) -> None:
        {"desec": self._put_desec, "gandi": self._put_gandi, "route53": self._put_route53}[
            self._zone["provider"]
        ](values, ttl_s)

    def _put_desec(self, values: list[str], ttl_s: int) -> None:
        provider = self._provider
        change = {"subname": provider._relative_name(self._name), "type": self._kind, "records": values}
        # A set of dynDNS has a TTL below the minimum, and keeps it only if none is given.
        is_kept = self.found and ttl_s == self._present_ttl_s()
        provider._session.patch(
            f"{provider.api_endpoint}/domains/{provider.domain}/rrsets/",
            json=[change if is_kept else change | {"ttl": ttl_s}],
            headers={"Authorization": f"Token {provider._token}"},
        ).raise_for_status()

    def _put_gandi(self, values: list[str], ttl_s: int) -> None:
        provider = self._provider
        url = f"/domains/{provider.domain_id}/records/{provider._relative_name(self._name)}/{self._kind}"
        if values:
            provider._put(url, {"rrset_values": values, "rrset_ttl": ttl_s})
        else:
            provider._delete(url)

    def _put_route53(self, values: list[str], ttl_s: int) -> None:
        """A deletion must quote the set as it is."""
        records = {
            "Name": f"{self._name}.",
            "Type": self._kind,
            "TTL": ttl_s if values else self._present_ttl_s(),
            "ResourceRecords": [{"Value": v} for v in values or (e["content"] for e in self.found.values())],
        }
        change = {"Action": "UPSERT" if values else "DELETE", "ResourceRecordSet": records}
        self._provider.r53_client.change_resource_record_sets(
            HostedZoneId=self._provider.domain_id, ChangeBatch={"Changes": [change]}
        )


def _records(provider: Any, zone: dict[str, Any], name: str, kind: str) -> _Records:
    has_sets = zone["provider"] in ("desec", "route53") or (
        zone["provider"] == "gandi" and provider.protocol == "rest"
    )
    return (_RecordSet if has_sets else _Records)(provider, zone, name, kind)


def _test_write(provider: Any, zone: dict[str, Any], name: str) -> None:
    """Prove on a scratch name of the same form that one address can be removed while another one stays."""
    scratch_name = f"{'*.' if name.startswith('*.') else ''}{WRITE_TEST}.{zone['name']}"
    try:
        scratch = _records(provider, zone, scratch_name, "A")
        scratch.change("add", set(_TEST_ADDRESSES))  # a test that was interrupted has left some
        for each in _TEST_ADDRESSES:
            scratch.change("remove", {each})
    except Exception as error:  # noqa: BLE001  providers raise anything, and seldom name the record
        raise _Unfit(f"for the A records of {scratch_name}: {_reason(error)}") from None
    for kind in ("A", "AAAA"):
        _records(provider, zone, name, kind).rewrite()


def _serve(provider: Any, request: dict[str, Any]) -> list[str]:
    zone, action, listed = request["zone"], request["action"], list[str]()
    if action == "test":
        _test_write(provider, zone, request["name"])
    elif "addresses" in request:
        for kind in ("A", "AAAA"):
            records = _records(provider, zone, request["name"], kind)
            if addresses := {each for each in request["addresses"] if (":" in each) == (kind == "AAAA")}:
                records.change(action, addresses)
            listed += records.found
    # Providers disagree on what they return if there was nothing to do, so the name servers are asked afterwards.
    elif action == "add":
        if not provider.create_record("TXT", request["name"], request["value"]) and _logged_errors():
            raise _Unfit(_logged_errors())
    elif action == "remove":
        provider.delete_record(None, "TXT", request["name"], request["value"])
        if _logged_errors():
            raise _Unfit(_logged_errors())
    return listed


def _reason(error: Exception) -> str:
    """Some providers raise an error of their own in place of the one that has the answer."""
    if isinstance(error, _Unfit):
        return str(error)
    for each in (error, error.__context__):
        response: Any = getattr(each, "response", None)
        if hasattr(response, "status_code"):
            return f"HTTP status {response.status_code} {response.text}"
    return f"{type(error).__name__}: {error}"


def _end_with(parent: int) -> None:
    """Keep this from adding a record after the next leader has removed it."""
    while os.getppid() == parent:
        time.sleep(0.1)
    os._exit(1)


def main() -> None:
    """Serve the request on standard input."""
    request = json.load(sys.stdin)
    threading.Thread(target=_end_with, args=(request["parent"],), daemon=True).start()
    answer, sys.stdout = sys.stdout, sys.stderr
    _LOGGED.setLevel(logging.ERROR)
    logging.getLogger("lexicon").addHandler(_LOGGED)
    zone, code = request["zone"], NOT_BEGUN
    try:
        provider = _log_in(zone, zone["address_ttl_s" if "addresses" in request else "ttl_s"])
        code = FAILED
        try:
            listed = _serve(provider, request)
        finally:
            provider.cleanup()
        answer.write(" ".join(listed))
        code = 0
    except Exception as error:  # noqa: BLE001  providers raise anything
        answer.write(_reason(error)[:10_000])
    answer.flush()
    sys.exit(code)


if __name__ == "__main__":
    main()
