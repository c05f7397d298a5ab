"""Writes the resolv.conf of containers, and reads the node's. See resolv.conf(5).

`search` and `options` are the service's, or else the node's. `--dns-search .` means none. `ndots:0` is added unless
the service has given that option.
"""

from ipaddress import ip_address

from covey import limits

from .feed import Resolver, Upstream


def resolv_conf(resolver: Resolver) -> str:
    """The text of a container's /etc/resolv.conf. Its only server is ours.

    With `ndots:0`, as Docker sets it, `web` is looked up as it is before any search domain is tried.
    """
    options = [option for option in resolver.options if not option.startswith("ndots:")]
    options.append(f"ndots:{resolver.ndots or 0}")
    lines = [f"nameserver {limits.dns_address}"]
    # with Docker, `--dns-search .` means no search domain.
    search = [domain for domain in resolver.search if domain != "."]
    if search:
        lines.append("search " + " ".join(search))
    lines.append("options " + " ".join(options))
    return "\n".join(lines) + "\n"


def ndots_of(options: tuple[str, ...]) -> int | None:
    """The `ndots` among the resolv.conf options of a user; None if it is not set."""
    for option in reversed(options):
        name, _, value = option.partition(":")
        if name == "ndots" and value.isdecimal():
            return int(value)
    return None


def upstreams_of(text: str) -> tuple[Upstream, ...]:
    """The servers in the node's resolv.conf, at most three. Invalid lines are skipped, as libc does."""
    found = []
    for line in text.split("\n"):
        words = line.split()
        if len(words) >= 2 and words[0] == "nameserver" and _is_address(words[1]):
            found.append(Upstream(words[1], from_node=True))
    return tuple(dict.fromkeys(found))[: limits.dns_upstreams_max]


def search_of(text: str) -> tuple[str, ...]:
    """The search domains in a resolv.conf. The last line with some wins."""
    search: tuple[str, ...] = ()
    for line in text.split("\n"):
        words = line.split()
        if words and words[0] in ("search", "domain"):
            search = tuple(word for word in words[1:] if word != ".")
    return search


def options_of(text: str) -> tuple[str, ...]:
    """The options in a resolv.conf, without `ndots`, which is meant for the node's own search domains."""
    words = [line.split() for line in text.split("\n")]
    found = dict.fromkeys(option for each in words if each and each[0] == "options" for option in each[1:])
    return tuple(option for option in found if not option.startswith("ndots:"))


def _is_address(text: str) -> bool:
    try:
        ip_address(text.partition("%")[0])
    except ValueError:
        return False
    return True
