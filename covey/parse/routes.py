"""The values of `--route`, `[http://]HOST[/PATH][=PORT][,OPTION=VALUE...]`, and of the cluster's settings for routes."""

import re
import unicodedata

from covey import limits
from covey.errors import InvalidArgument
from covey.model.routing.routes import OPTION_EXAMPLES, route_key
from covey.model.specs import HttpRoute
from covey.validation.errors import is_number
from covey.validation.routes import route_fault

from .addresses import subnet
from .route_options import OPTIONS_TEXT, route_options

_SEPARATORS = re.compile(r"[,\s]+")


def route(text: str) -> HttpRoute:
    """Parse a route. Its host gets the form that clients send: lower case, ASCII, without a final dot."""
    first, *options = text.split(",")
    address, equals, port = first.strip().partition("=")
    if address.lower() in OPTION_EXAMPLES and equals and not _is_port(port):
        raise InvalidArgument(
            f"{first!r} is an option; write it after its route, as in shop.example.com,{first}"
        )
    scheme, _, address = address.rpartition("://")
    if scheme.lower() not in ("", "http", "https"):
        raise InvalidArgument(
            f"{text!r}: routes are for HTTP; write HOST or http://HOST, or publish a port for other protocols"
        )
    if equals and not _is_port(port):
        hint = "" if "." in address or is_number(port) else f"; {OPTIONS_TEXT}"
        raise InvalidArgument(
            f"{text!r}: {port!r} is not a container port; use 1 to 65535, as in shop.example.com=8080{hint}"
        )
    host, slash, path = address.partition("/")
    parsed = HttpRoute(
        host=_host(host),
        path=(slash + path).removesuffix("/"),
        target_port=int(port) if equals else HttpRoute().target_port,
        plain_http=scheme.lower() == "http",
        **route_options(options, _host),
    )
    if fault := route_fault(parsed):
        raise InvalidArgument(fault)
    return parsed


def route_to_remove(text: str) -> str:
    """Parse what `--route-rm` takes, and return the route's key. Scheme, port and options do not matter."""
    return route_key(route(text))


def routes(text: str) -> tuple[HttpRoute, ...]:
    """Parse routes with commas or spaces between them; `none` has none, and so has `off`.

    An option belongs to the route before it. `timeout=30` and `sticky` are routes: these could be names of hosts.
    """
    texts = list[list[str]]()
    for word in () if text.strip().lower() in ("none", "off") else _words(text):
        name, equals, value = word.partition("=")
        if texts and equals and name.lower() in OPTION_EXAMPLES and not _is_port(value):
            texts[-1].append(word)
        else:
            texts.append([word])
    return tuple(route(",".join(words)) for words in texts)


def trusted_proxies(text: str) -> tuple[str, ...]:
    """Parse addresses and subnets with commas between them; `none` has none."""
    return () if text.strip().lower() == "none" else tuple(dict.fromkeys(map(subnet, _words(text))))


def host_name(text: str) -> str:
    """Parse a name or a wildcard, as in a route."""
    return _host(text.strip())


def _words(text: str) -> list[str]:
    return [word for word in _SEPARATORS.split(text) if word]


def _is_port(text: str) -> bool:
    return is_number(text) and 0 < int(text) < 2**16


def _host(text: str) -> str:
    return ".".join(map(_in_ascii, text.removesuffix(".").lower().split(".")))


def _in_ascii(label: str) -> str:
    """Encode a label by IDNA. Python has the rules of 2003, which turn a few names into others (ß into ss)."""
    if label.isascii():
        return label
    # Encoding takes quadratic time.
    if len(unicodedata.normalize("NFC", label)) > limits.name_length_chars_max:
        raise InvalidArgument(
            f"{label[:20]!r}... is too long for a part of a host name; the maximum is {limits.name_length_chars_max}"
        )
    try:
        encoded = label.encode("idna")
        if encoded.decode("idna") == unicodedata.normalize("NFC", label):
            return encoded.decode()
    except UnicodeError:
        pass
    raise InvalidArgument(
        f"{label!r} has no unambiguous ASCII form; write the name as DNS has it, which begins with xn--"
    )
