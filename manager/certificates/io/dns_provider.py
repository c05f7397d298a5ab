"""A program that adds or removes one TXT record by dns-lexicon, or checks a login. It imports nothing of Covey.

It reads a request as JSON from standard input, and prints why it has failed, or nothing. Providers block, and many have
no timeout, so they get a process that can be killed.

Lexicon's `Client` is not used. It guesses the zone, by the host's resolver or by a list that it downloads.
"""

import json
import os
import sys
import threading
import time
from argparse import ArgumentParser
from importlib import import_module
from typing import Any

NOT_BEGUN = 3  # the exit code if no change was asked for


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


def _serve(request: dict[str, Any], logged_in: threading.Event) -> str:
    zone, discovery = request["zone"], import_module("lexicon._private.discovery")
    name = zone["provider"]
    is_usable = discovery.find_providers().get(name)
    if is_usable is None:
        return f"dns-lexicon has no provider {name}"
    if not is_usable:
        # The environment of the Debian package has no pip of its own.
        return f"on all managers, run (with python3-pip): pip --python {sys.executable} install 'dns-lexicon[{name}]'"
    kind = discovery.load_provider_module(name).Provider
    settings = {
        "provider_name": name,
        "domain": zone["name"],
        "ttl": zone["ttl_s"],
        name: _options(kind, zone["options"]),
    }
    provider = kind(import_module("lexicon.config").ConfigResolver().with_dict(settings))
    provider.authenticate()
    logged_in.set()
    try:
        # Providers disagree on what they return if there was nothing to do, so the name servers are asked afterwards.
        if request["action"] == "add":
            provider.create_record("TXT", request["name"], request["value"])
        elif request["action"] == "remove":
            provider.delete_record(None, "TXT", request["name"], request["value"])
    finally:
        provider.cleanup()
    return ""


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
    logged_in = threading.Event()
    try:
        answer.write(_serve(request, logged_in))
    except Exception as error:  # noqa: BLE001  providers raise anything
        response = getattr(error, "response", None)
        if hasattr(response, "status_code") and response is not None:
            answer.write(f"HTTP status {response.status_code} {response.text[:10_000]}")
        else:
            answer.write(f"{type(error).__name__}: {error}"[:10_000])
    answer.flush()
    sys.exit(0 if logged_in.is_set() else NOT_BEGUN)


if __name__ == "__main__":
    main()
