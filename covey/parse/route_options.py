"""The options of a route, `NAME=VALUE` after its address: `shop.example.com=8080,sticky=true,timeout=10m`."""

from collections.abc import Callable, Iterable
from typing import Any

from covey import limits
from covey.errors import InvalidArgument
from covey.model.quantity import duration_ns
from covey.model.routing.routes import DEFAULT_COOKIE, OPTION_EXAMPLES

_SWITCH = {
    **dict.fromkeys(("true", "on", "yes"), True),
    **dict.fromkeys(("false", "off", "no", "none"), False),
}
OPTIONS_TEXT = f"the options of a route are like {', '.join(OPTION_EXAMPLES.values())}"


def route_options(words: Iterable[str], host: Callable[[str], str]) -> dict[str, Any]:
    """Parse options into fields of `HttpRoute`. `host` gives a host name the form that clients send."""
    fields, seen = dict[str, Any](), set[str]()
    for word in words:
        name, _, value = word.strip().partition("=")
        if (name := name.lower()) not in OPTION_EXAMPLES:
            raise InvalidArgument(f"{word!r} is not an option; {OPTIONS_TEXT}")
        if name in seen:
            raise InvalidArgument(f"{word!r}: the route has {name} twice; give it once")
        seen.add(name)
        try:
            fields.update(_field(name, value, host))
        except InvalidArgument as error:
            raise InvalidArgument(f"{word!r}: {error}; write it like {OPTION_EXAMPLES[name]}") from None
    return fields


def _field(name: str, value: str, host: Callable[[str], str]) -> dict[str, Any]:
    switch = _SWITCH.get(value.lower())
    if not value:
        raise InvalidArgument("the value is missing")
    match name:
        case "strip-prefix" | "acme" if switch is None:
            raise InvalidArgument("the value can be true or false")
        case "strip-prefix":
            return {"strip_prefix": switch}
        case "acme":
            return {"no_acme": not switch}
        case "protocol":
            return {"protocol": "" if value.lower() == "http" else value.lower()}
        case _ if switch is False:
            return {}
        case "sticky":
            return {"sticky_cookie": DEFAULT_COOKIE if switch else value}
        case "hsts":
            return {"hsts_ns": limits.route_hsts_ns if switch else _duration_ns(value)}
        case "timeout":
            if not (ns := _duration_ns(value)):
                raise InvalidArgument("a timeout cannot be 0")
            return {"timeout_ns": ns}
        case _:
            if switch or "/" in value or ":" in value:
                raise InvalidArgument(
                    "the value must be only a host name, as scheme, port and path are preserved"
                )
            return {"redirect_host": host(value)}


def _duration_ns(value: str) -> int:
    try:
        return duration_ns(value)
    except InvalidArgument:
        raise InvalidArgument("the value needs a number and one of the units s, m and h") from None
