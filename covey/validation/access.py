"""Checks who may connect to a service. The values reach nftables and the proxies' commands, so only one form passes."""

import ipaddress
import re

from covey import limits
from covey.errors import InvalidArgument
from covey.model.specs import ServiceSpec

from .errors import check_unique, invalid

NOT_A_NAME = (  # without the value, which may be a password
    "this is not the name of a secret; put lines of USER:PASSWORD into one with `covey secret create NAME FILE`, "
    "and give its name"
)


def is_secret_name(text: str) -> bool:
    """Tell whether a secret can have this name."""
    return len(text) <= limits.name_length_chars_max and re.fullmatch(r"[A-Za-z0-9._-]+", text) is not None


def check_subnets(subnets: tuple[str, ...]) -> None:
    """Check an allow list."""
    most = limits.allow_from_subnets_max
    if len(subnets) > most:
        raise invalid(
            "allow-from", len(subnets), f"subnets are more than the maximum of {most}; use larger ones"
        )
    for text in subnets:
        if (usual := _usual(text)) != text:
            raise invalid("allow-from", text, f"is not in its canonical form; write {usual}")
    check_unique("allow-from", subnets, "is given twice; give it once")


def check_access(spec: ServiceSpec) -> None:
    """Check who may connect to a service, except for the secret of its login."""
    check_subnets(spec.endpoint.allow_from)
    if spec.endpoint.route_login and not is_secret_name(spec.endpoint.route_login):
        raise InvalidArgument(f"route-login: {NOT_A_NAME}", field="route-login")
    if spec.endpoint.route_login and spec.one_off is not None:
        raise invalid(
            "route-login", spec.endpoint.route_login, "is only for services; use `covey service create`"
        )


def _usual(text: str) -> str:
    try:
        return allowed_subnet(text)
    except InvalidArgument as error:
        raise InvalidArgument(f"allow-from: {error}", field="allow-from") from None


def allowed_subnet(text: str) -> str:
    """Return an address or a subnet of an allow list in its usual form: `192.0.2.7/32`."""
    try:
        given = ipaddress.ip_interface(text)
    except ValueError:
        given = None
    # Python would take a zone, and read the mask 0.0.0.0 as "everybody".
    if given is None or "%" in text or "." in text.partition("/")[2]:
        raise InvalidArgument(
            f"{text!r} is not an address or a subnet; write one like 192.0.2.7, 192.0.2.0/24 or 2001:db8::/32"
        )
    if given.ip != given.network.network_address:
        raise InvalidArgument(
            f"{text!r} has host bits; write {given.network} for the whole subnet, or {given.ip} for one address"
        )
    if isinstance(given, ipaddress.IPv6Interface) and given.ip.ipv4_mapped is not None:
        meant = f"{given.ip.ipv4_mapped}/{given.network.prefixlen - 96}"
        raise InvalidArgument(f"{text!r} is IPv4 written as IPv6, which matches no client; write {meant}")
    return str(given.network)
