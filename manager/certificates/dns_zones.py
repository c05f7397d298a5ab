"""The zones in a secret for challenges or address records, and the checks that keep that secret on the managers.

Errors name lines, zones and Covey's own keys, never a value: any of them may be a token in the wrong place.

A `#` at the start of a line, or after a space, begins a comment. `timeout` is at most 40m, and `delay` 15m. The
`ttl` of challenges defaults to 10m, but to 1m for `rfc2136` and 1h for `desec`. Lexicon's providers `auto`,
`localzone` and `ddns` are refused. For `gandi`, `api_protocol` defaults to `rest`. Of two zones with one name,
`route53` takes the public one, unless `private_zone` or `zone_id` is set.
"""

import configparser
import re
from collections.abc import Iterable

from msgspec import Struct
from msgspec.structs import replace

from covey import limits
from covey.errors import FailedPrecondition, InvalidArgument
from covey.model.objects import ChallengeRecord, Cluster, FileContent, RouteAuthority, StoredFile, content_id
from covey.model.quantity import duration_ns
from covey.model.specs import StoredFileSpec
from covey.validation.errors import is_address
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.view import View

TIMEOUT_S = 300  # for a record to reach all name servers, unless its zone has a `timeout`
TIMEOUT_S_MAX, DELAY_S_MAX = 2_400, 900  # together below `limits.acme_order_timeout_s`

RFC_2136 = "rfc2136"
CNAME = "cname"
"""In place of a provider: the zone is only read, and its CNAME records lead into another one."""

_NAME = re.compile(r"(?=.{1,253}$)[a-z0-9_-]{1,63}(\.[a-z0-9_-]{1,63})*")
_LOGIN_KEY = re.compile("key|token|secret|pass|user")
_KEY_OPTIONS = ("server", "key_name", "key_secret")
# These run programs or write files on the leader; `ddns` takes a refused update for a success.
_UNFIT_PROVIDERS = ("auto", "localzone", "ddns")
_LEAST_TTLS_S = {"gandi": 300, "godaddy": 600, "porkbun": 600}
_DESEC_TTL_S = 3_600  # its minimum, unless it has granted the domain a lower one


class DnsZone(Struct, frozen=True):
    """A zone, and how it is changed. Without `name_servers`, those of its NS records are asked.

    A record must be on all of them within `timeout_ns`. The CA is asked `delay_ns` after that. `ttl_s` is for the
    records of challenges.
    """

    name: str
    provider: str
    options: dict[str, str]
    name_servers: tuple[str, ...]
    ttl_s: int
    delay_ns: int
    timeout_ns: int
    address_ttl_s: int = limits.dns_ttl_s

    def __repr__(self) -> str:
        """Leave out the credentials."""
        return f"DnsZone({self.name!r})"


def read_zones(spec: StoredFileSpec, data: bytes) -> tuple[DnsZone, ...]:
    """Read the data of a secret. Raises `InvalidArgument`."""
    try:
        if spec.templated:
            raise InvalidArgument("it is a template; leave out the template driver")
        zones = tuple(_zone(name, keys) for name, keys in _sections(data).items())
        if len({zone.name for zone in zones}) < len(zones):
            raise InvalidArgument("a zone is listed twice; keep one")
        if all(zone.provider == CNAME for zone in zones):
            raise InvalidArgument(
                "it has no zone to write to; add [example.com], and below it provider = NAME"
            )
    except InvalidArgument as error:
        raise InvalidArgument(f"secret {spec.name} cannot be used for DNS: {error}") from None
    return zones


def _sections(data: bytes) -> dict[str, dict[str, str]]:
    parser = configparser.ConfigParser(
        delimiters=("=",), interpolation=None, default_section="", inline_comment_prefixes=("#",)
    )
    try:
        parser.read_file(line.strip() for line in data.decode("utf-8-sig").splitlines())
    except UnicodeDecodeError:
        raise InvalidArgument("it is not text in UTF-8") from None
    except (configparser.DuplicateSectionError, configparser.DuplicateOptionError) as error:
        raise InvalidArgument(f"line {error.lineno} repeats a zone or a key; keep one") from None
    except configparser.MissingSectionHeaderError as error:
        raise InvalidArgument(
            f"line {error.lineno} is not in a zone; begin with one, like [example.com]"
        ) from None
    except configparser.ParsingError as error:
        raise InvalidArgument(f"line {error.errors[0][0]} is neither [ZONE] nor KEY = VALUE") from None
    return {
        name: {
            key.replace("-", "_"): re.sub(r"""^(["'])(.*)\1$""", r"\2", value)
            for key, value in parser.items(name)
        }
        for name in parser.sections()
    }


def _zone(header: str, keys: dict[str, str]) -> DnsZone:
    name = header.strip().lower().removesuffix(".")
    if not _NAME.fullmatch(name):
        raise InvalidArgument(
            f"{header[:80]!r} is not a zone; write it like [example.com], in ASCII and without *"
        )
    try:
        provider = keys.pop("provider", "").lower()
        servers = tuple(keys.pop("name_servers", "").replace(",", " ").split())
        address_ttl_s = max(
            _seconds(dict(keys), "ttl", _DESEC_TTL_S if provider == "desec" else limits.dns_ttl_s, 86_400),
            _LEAST_TTLS_S.get(provider, 0),
        )
        # Many providers refuse a short TTL, and answer from many places under one address.
        ttl_s = _seconds(keys, "ttl", {RFC_2136: 60, "desec": _DESEC_TTL_S}.get(provider, 600), 86_400)
        delay_s = _seconds(keys, "delay", 0 if provider == RFC_2136 else 30, DELAY_S_MAX)
        timeout_s = _seconds(keys, "timeout", TIMEOUT_S, TIMEOUT_S_MAX)
        _check_provider(provider, keys)
        for server in servers:
            split_server(server)
    except InvalidArgument as error:
        raise InvalidArgument(f"zone {name}: {error}") from None
    return DnsZone(name, provider, keys, servers, ttl_s, delay_s * 10**9, timeout_s * 10**9, address_ttl_s)


def _seconds(keys: dict[str, str], key: str, default: int, most: int) -> int:
    text = keys.pop(key, str(default))
    try:
        seconds = duration_ns(f"{text}s" if text.isdigit() else text) // 10**9
    except InvalidArgument:
        seconds = -1
    if not 0 <= seconds <= most:
        raise InvalidArgument(f"{key} is not valid; give a duration of at most {most}s, like 90s")
    return seconds


def _check_provider(provider: str, options: dict[str, str]) -> None:
    if not re.fullmatch(r"[a-z0-9]{1,20}", provider) or provider in _UNFIT_PROVIDERS:
        raise InvalidArgument(
            f"give it a provider: {RFC_2136}, {CNAME}, or a dns-lexicon provider except {', '.join(_UNFIT_PROVIDERS)}"
        )
    if not all(options.values()):
        raise InvalidArgument("a key has no value; give it one, or leave it out")
    if provider == CNAME and options:
        raise InvalidArgument(f"provider {CNAME} does not update DNS, and takes only name_servers")
    if provider == RFC_2136:
        if options.keys() - {"key_algorithm"} != set(_KEY_OPTIONS):
            raise InvalidArgument(
                f"{RFC_2136} needs {', '.join(_KEY_OPTIONS)}; its only other key is key_algorithm"
            )
        split_server(options["server"])
        if not _NAME.fullmatch(options["key_name"].lower().removesuffix(".")):
            raise InvalidArgument("key_name is not valid; give the name that the key has on the server")
        if len(options["key_secret"]) % 4 or not re.fullmatch(r"[A-Za-z0-9+/]+={0,2}", options["key_secret"]):
            raise InvalidArgument("key_secret is not in base64; give it as the server's configuration has it")
        if not re.fullmatch(
            r"hmac-sha(1|224|256|384|512)", options.setdefault("key_algorithm", "hmac-sha256")
        ):
            raise InvalidArgument(
                "key_algorithm is not known; use hmac-sha256, or sha1, 224, 384 or 512 like that"
            )


def split_server(text: str) -> tuple[str, int]:
    """Return the name or address of a name server, and its port."""
    found = re.fullmatch(r"(\[.+\]|[^:]+):([0-9]{1,5})", text)
    host, port = (found[1].strip("[]"), int(found[2])) if found else (text, 53)
    if not 0 < port < 2**16 or not (is_address(host) or _NAME.fullmatch(host.lower().removesuffix("."))):
        raise InvalidArgument(
            "a server is not valid; write it like ns1.example.com, 192.0.2.1 or [2001:db8::1]:5353"
        )
    return host, port


def zone_of(zones: Iterable[DnsZone], name: str) -> DnsZone | None:
    """Return the innermost zone that has a name."""
    found = (zone for zone in zones if f".{name}".endswith(f".{zone.name}"))
    return max(found, key=lambda zone: len(zone.name), default=None)


def writable_zone(zones: Iterable[DnsZone], name: str, secret: str) -> DnsZone:
    """Return the zone in which the address records of a name are changed. Raises `InvalidArgument`."""
    zone = zone_of(zones, name)
    if zone is None or zone.provider == CNAME:
        raise InvalidArgument(
            f"secret {secret} has no zone with a provider for {name}; add one, or leave the name out of "
            "`covey route dns enable`"
        )
    return zone


def _published_names(view: View, file_id: str) -> list[str]:
    found = (cluster.address_records for cluster in view.all(Cluster))
    return [name.name for each in found if each and each.secret_id == file_id for name in each.names]


def dns_secret_id(view: View) -> str:
    """Return the id of the secret with the zones; empty if all hosts are proved by HTTP."""
    return next((cluster.dns_secret_id for cluster in view.all(Cluster)), "")


def zones_in(view: View, secret_id: str) -> tuple[DnsZone, ...]:
    """Return the zones in the newest version of a secret; none if it is gone."""
    file = view.get(StoredFile, secret_id)
    if file is None:
        return ()
    content = view.get(FileContent, content_id(file.id, file.versions[-1].number))
    assert content is not None, "the data of the newest version is always kept"
    return read_zones(file.spec, content.data)


def set_dns_secret(draft: Draft, secret: StoredFile | None) -> None:
    """Name the secret with the zones, or none. A concurrent change, use or removal of it conflicts."""
    if secret is not None:
        zones_in(draft, secret.id)
        draft.touch(secret)
    draft.put(replace(get_cluster(draft), dns_secret_id=secret.id if secret else ""))


def challenge_records(view: View) -> list[ChallengeRecord]:
    """List the records that the cluster may have in DNS."""
    return [record for authority in view.all(RouteAuthority) for record in authority.records]


def is_dns_secret(view: View, file_id: str) -> bool:
    """Tell whether a secret is in use for address records, for challenges, or for removing their records."""
    return (
        file_id == dns_secret_id(view)
        or bool(_published_names(view, file_id))
        or any(each.secret_id == file_id for each in challenge_records(view))
    )


def check_dns_change(view: View, file_id: str, spec: StoredFileSpec, data: bytes) -> None:
    """Refuse a change after which the secret could not be read, or a record not be removed."""
    if is_dns_secret(view, file_id):
        zones = read_zones(spec, data)
        for name in _published_names(view, file_id):
            writable_zone(zones, name, spec.name)
        kept = [old.name for old in zones_in(view, file_id) if any(_is_same_place(old, new) for new in zones)]
        _check_records(view, file_id, spec.name, kept)


def _is_same_place(old: DnsZone, new: DnsZone) -> bool:
    """Tell whether new settings reach the old records. Another login with other name servers is another account."""
    changed = {key for key, _ in old.options.items() ^ new.options.items()}
    is_new_login = old.name_servers == new.name_servers and all(map(_LOGIN_KEY.search, changed))
    return (old.name, old.provider) == (new.name, new.provider) and (not changed or is_new_login)


def check_dns_removal(view: View, file: StoredFile) -> None:
    """Refuse to remove the secret while it is needed."""
    if file.id == dns_secret_id(view):
        raise FailedPrecondition(
            f"secret {file.spec.name} has the zones for DNS challenges; first repeat your `covey route acme enable`, "
            "with another secret or with --dns none"
        )
    if _published_names(view, file.id):
        raise FailedPrecondition(
            f"secret {file.spec.name} has the zones for address records; first run `covey route dns disable`, or "
            "enable it with another secret"
        )
    _check_records(view, file.id, file.spec.name, [])


def _check_records(view: View, file_id: str, name: str, kept_zones: list[str]) -> None:
    for each in challenge_records(view):
        if (
            each.secret_id == file_id
            and each.zone not in kept_zones
            and each.failures < limits.acme_dns_removals_awaited
        ):
            raise FailedPrecondition(
                f"zone {each.zone} of secret {name} is needed to remove the record {each.name}, and may only get a new "
                "login; try again a minute after its order has ended "
                "(`covey route acme show`), or give `enable --dns` another secret"
            )
