"""The values of the options that say who may connect. An empty one is refused: it may be a variable that was not set."""

import re
from collections.abc import Callable

from covey.errors import InvalidArgument
from covey.model.routing.client_rules import entry_path
from covey.validation.access import NOT_A_NAME, allowed_subnet, is_secret_name
from covey.validation.client_rules import deny_entry, rate_entry

_REMEDY = "name addresses or subnets, like 192.0.2.0/24; any allows all clients, and 127.0.0.1 only the nodes themselves"


def allow_list(text: str) -> tuple[str, ...]:
    """Parse addresses and subnets with commas or spaces between them; `any` has none, and admits everybody."""
    words = re.findall(r"[^,\s]+", text)
    lowered = {word.lower() for word in words}
    if not words:
        raise InvalidArgument(f"the list is empty; {_REMEDY}")
    if unclear := lowered & {"none", "off"}:
        raise InvalidArgument(f"{min(unclear)!r} could mean nobody or no limit; {_REMEDY}")
    if "any" in lowered and len(lowered) > 1:
        raise InvalidArgument(
            "any allows all clients, so the subnets would have no effect; give one or the other"
        )
    return () if "any" in lowered else tuple(dict.fromkeys(map(allowed_subnet, words)))


def login_name(text: str) -> str:
    """Parse the name of a login's secret; `none` gives the empty one."""
    if not (name := text.strip()):
        raise InvalidArgument("the name is empty; name a secret, or write none for routes without a login")
    if not is_secret_name(name):
        raise InvalidArgument(NOT_A_NAME)
    return "" if name.lower() == "none" else name


def deny_list(text: str) -> tuple[str, ...]:
    """Parse entries like `192.0.2.7` or `/admin=192.0.2.0/24`, with commas or spaces between them; `none` has none."""
    return _entries(text, deny_entry, "addresses or subnets, like 192.0.2.7")


def rate_limits(text: str) -> tuple[str, ...]:
    """Parse entries like `50/s` or `/login=10/m`, with commas or spaces between them; `none` has none."""
    return _entries(text, rate_entry, "a limit, like 50/s or /login=10/m")


def limited_path(text: str) -> str:
    """Parse what `--route-rate-limit-rm` takes, a path or a limit, and return its `entry_path`."""
    is_path = text.startswith("/") and "=" not in text
    return entry_path(rate_entry(f"{text}=1/s" if is_path else text))


def _entries(text: str, entry: Callable[[str], str], what: str) -> tuple[str, ...]:
    if not (words := re.findall(r"[^,\s]+", text)):
        raise InvalidArgument(f"the list is empty; name {what}, or write none")
    return () if text.strip().lower() == "none" else tuple(dict.fromkeys(map(entry, words)))
