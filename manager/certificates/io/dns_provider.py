"""A program that changes TXT and address records by dns-lexicon, or checks a login. It imports nothing of Covey.

It reads a request as JSON from standard input. It prints why it has failed, or the addresses that it was asked about.
Providers block, and many have no timeout, so they get a process that can be killed.

Lexicon's `Client` is not used. It guesses the zone, by the host's resolver or by a list that it downloads.
"""

import json
import os
import sys
import threading
import time
from argparse import ArgumentParser
from importlib import import_module
from ipaddress import ip_address
from typing import Any

NOT_BEGUN = 3  # the exit code of a failure before any change was asked for
FAILED = 4
WRITE_TEST = "_covey-write-test"


class _Unfit(Exception):
    """The provider cannot be used. The message is complete."""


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


def _log_in(zone: dict[str, Any], ttl_s: int) -> Any:
    discovery, name = import_module("lexicon._private.discovery"), zone["provider"]
    is_usable = discovery.find_providers().get(name)
    if is_usable is None:
        raise _Unfit(f"dns-lexicon has no provider {name}")
    if not is_usable:
        # The environment of the Debian package has no pip of its own.
        raise _Unfit(
            f"on all managers, run (with python3-pip): pip --python {sys.executable} install 'dns-lexicon[{name}]'"
        )
    kind = discovery.load_provider_module(name).Provider
    settings = {
        "provider_name": name,
        "domain": zone["name"],
        "ttl": ttl_s,
        name: _options(kind, zone["options"]),
    }
    provider = kind(import_module("lexicon.config").ConfigResolver().with_dict(settings))
    provider.authenticate()
    return provider


class _NameRecords:
    """The A and AAAA records of one name."""

    def __init__(self, provider: Any, zone: dict[str, Any], name: str) -> None:
        self._provider, self._kind, self._ttl_s = provider, zone["provider"], zone["address_ttl_s"]
        self._spellings = {name, *(("", "@", f"@.{name}") if name == zone["name"] else ())}
        # Lexicon would send Hetzner an empty name for the apex.
        self._name = "@" if (self._kind, name) == ("hetzner", zone["name"]) else name

    def _is_own(self, name: str) -> bool:
        return name.lower().removesuffix(".").replace("\\052", "*") in self._spellings

    def records(self, *types: str) -> dict[str, dict[str, Any]]:
        """Return the records by their addresses. Not all providers heed the filters."""
        found = {
            str(ip_address(each["content"])): each
            for kind in types
            for each in self._provider.list_records(kind, self._name)
            if each["type"] == kind and self._is_own(each["name"])
        }
        sets = self._powerdns_sets(*types) if self._kind == "powerdns" else []
        disabled = {str(ip_address(e["content"])) for each in sets for e in each["records"] if e["disabled"]}
        return {address: each for address, each in found.items() if address not in disabled}

    def _powerdns_sets(self, *types: str) -> list[dict[str, Any]]:
        sets = self._provider.zone_data()["rrsets"]
        return [each for each in sets if each["type"] in types and self._is_own(each["name"])]

    def add(self, kind: str, addresses: list[str]) -> None:
        """Add records."""
        if self._kind == "hetzner":  # it refuses a record whose TTL is not that of its set
            self.set_ttl(kind, addresses)
        for each in addresses:
            self._provider.create_record(kind, self._name, each)

    def remove(self, kind: str, addresses: list[str]) -> None:
        """Remove records, each by its value: without one, providers remove all."""
        for address, each in self.records(kind).items():
            if address in addresses:
                self._provider.delete_record(None, kind, self._name, each["content"])

    def set_ttl(self, kind: str, addresses: list[str]) -> None:
        """Give records the zone's TTL. `update_record` is avoided: for some providers it replaces the whole set."""
        provider, found = self._provider, self.records(kind)
        other = {address: each for address, each in found.items() if each.get("ttl") != self._ttl_s}
        own = [each for address, each in other.items() if address in addresses]
        cloud: Any = getattr(provider, "_hetzner_impl", None)
        if hasattr(cloud, "_rrset_url"):
            if other:
                url = f"{cloud._rrset_url(self._name, kind)}/actions/change_ttl"
                cloud._wait_for_action(cloud._post(url, {"ttl": self._ttl_s})["action"])
        elif self._kind == "powerdns":
            if own:  # Lexicon writes the set back with the TTL that it has read
                self._powerdns_sets(kind)[0]["ttl"] = self._ttl_s
                provider.create_record(kind, self._name, own[0]["content"])
        elif self._kind == "cloudflare":
            for each in own:
                provider.update_record(each["id"], kind, self._name, each["content"])
        elif len(found.keys() & addresses) > 1:  # one at a time, so another one is always there
            for each in own:
                provider.delete_record(None, kind, self._name, each["content"])
                provider.create_record(kind, self._name, each["content"])


def _test_write(provider: Any, zone: dict[str, Any]) -> None:
    """Prove that the provider adds and removes one value of a name, and leaves the others."""
    name = f"{WRITE_TEST}.{zone['name']}"

    def values() -> set[str]:
        return {each["content"].strip('"') for each in provider.list_records("TXT", name)} & {"one", "two"}

    for each in sorted({"one", "two"} - values()):  # a test that was interrupted has left the others
        provider.create_record("TXT", name, each)
    both = values()
    for each in sorted(both)[:1]:
        provider.delete_record(None, "TXT", name, each)
    rest = values()
    for each in rest:
        provider.delete_record(None, "TXT", name, each)
    if (both, rest) != ({"one", "two"}, {"two"}):
        raise _Unfit(f"it does not add and remove single values of the TXT record {name}")


def _serve(provider: Any, request: dict[str, Any]) -> list[str]:
    zone, action = request["zone"], request["action"]
    if action == "test":
        _test_write(provider, zone)
    elif "addresses" in request:
        records = _NameRecords(provider, zone, request["name"])
        for kind in ("A", "AAAA"):
            if addresses := [each for each in request["addresses"] if (":" in each) == (kind == "AAAA")]:
                {"add": records.add, "remove": records.remove, "ttl": records.set_ttl}[action](
                    kind, addresses
                )
        return list(records.records("A", "AAAA"))
    # Providers disagree on what they return if there was nothing to do, so the name servers are asked afterwards.
    elif action == "add":
        provider.create_record("TXT", request["name"], request["value"])
    elif action == "remove":
        provider.delete_record(None, "TXT", request["name"], request["value"])
    return []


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
    except _Unfit as error:
        answer.write(str(error))
    except Exception as error:  # noqa: BLE001  providers raise anything
        response = getattr(error, "response", None)
        if hasattr(response, "status_code") and response is not None:
            answer.write(f"HTTP status {response.status_code} {response.text[:10_000]}")
        else:
            answer.write(f"{type(error).__name__}: {error}"[:10_000])
    answer.flush()
    sys.exit(code)


if __name__ == "__main__":
    main()
