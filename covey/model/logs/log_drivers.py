"""The log drivers that send a container's output to a collector, and what their options mean. The names are Docker's.

* `tag` is a template of `.ID` (the default), `.FullID`, `.Name`, `.ImageID`, `.ImageFullID`, `.ImageName`, `.DaemonName`,
  `.Hostname`, `.Command`, `.ContainerLabels` and `.ContainerEnv`.
* Patterns are RE2, and may begin with a negative lookahead such as `^(?!SECRET_)`. One with any other lookaround, or with
  a backreference, selects nothing, with a warning.
* `cache-max-size` and `cache-max-file` are other names for `max-size` and `max-file`.
* `json-file` and `local` are one driver. Their `tag`, `labels` and `env` show only in `docker logs --details`.
"""

import re
import warnings
from collections.abc import Callable, Mapping
from urllib.parse import urlsplit

from msgspec import Struct

from covey import limits
from covey.errors import InvalidArgument
from covey.model.address import is_server_name, join_host_port
from covey.model.quantity import size_bytes
from covey.model.specs import FORWARDING_DRIVERS, LogConfig
from covey.patterns import searcher

from .log_limits import LIMIT_OPTIONS, log_limits
from .log_origin import check_tag

SYSLOG_FACILITIES = {
    **dict(
        zip(
            "kern user mail daemon auth syslog lpr news uucp cron authpriv ftp".split(),
            range(12),
            strict=True,
        )
    ),
    **{f"local{number}": 16 + number for number in range(8)},
    **{str(number): number for number in range(24)},
}

_TRUE = ("1", "t", "T", "true", "TRUE", "True")
_FALSE = ("0", "f", "F", "false", "FALSE", "False")

_Check = Callable[[str], object]
"""Raises `InvalidArgument` with the value and the remedy."""


class CollectorAddress(Struct, frozen=True, gc=False):
    """Where a collector listens. `host` is the path of a socket if `port` is 0."""

    scheme: str
    host: str
    port: int = 0

    @property
    def has_tls(self) -> bool:
        """Whether the connection is encrypted."""
        return self.scheme in ("tls", "tcp+tls")

    def __str__(self) -> str:
        return f"{self.scheme}://{join_host_port(self.host, self.port) if self.port else self.host}"


class _Addresses(Struct, frozen=True):
    """The addresses that a driver takes. Without a `port`, each must have one."""

    schemes: tuple[str, ...]
    port: int
    default: str
    example: str


_ADDRESSES = {
    "journald": _Addresses(("unixgram",), 0, "unixgram:///run/systemd/journal/socket", ""),
    "syslog": _Addresses(
        ("udp", "tcp", "tcp+tls", "unix", "unixgram"), 514, "unixgram:///dev/log", "tcp://192.0.2.7:514"
    ),
    "fluentd": _Addresses(("tcp", "tls", "unix"), 24224, "127.0.0.1", "192.0.2.7:24224"),
    "gelf": _Addresses(("udp", "tcp"), 0, "", "udp://192.0.2.7:12201"),
}


def collector_address(log: LogConfig) -> CollectorAddress:
    """Return where a driver of `FORWARDING_DRIVERS` sends to. Raises `InvalidArgument`."""
    known, option = _ADDRESSES[log.driver], f"{log.driver}-address"
    text = log.options.get(option) or known.default
    if not text:
        raise InvalidArgument(f"log-opt: {log.driver} needs {option}; add {option}={known.example}")
    scheme, marked, rest = text.partition("://")
    if not marked and log.driver == "fluentd":
        scheme, rest = "tcp", text
    found = _address(scheme, rest, known.port) if scheme in known.schemes and text.isprintable() else None
    if found is None:
        raise InvalidArgument(
            f"log-opt {option}: {text!r} is not an address; write it like {known.example}, with one of "
            + ", ".join(f"{each}://" for each in known.schemes)
        )
    return found


def _address(scheme: str, rest: str, default_port: int) -> CollectorAddress | None:
    if scheme.startswith("unix"):
        fits = rest.startswith("/") and len(rest.encode()) <= limits.unix_path_bytes_max
        return CollectorAddress(scheme, rest) if fits else None
    try:
        parts = urlsplit(f"//{rest}")
        host, port = parts.hostname or "127.0.0.1", default_port if parts.port is None else parts.port
    except ValueError:
        return None
    has_only_host = parts.netloc == rest.removesuffix("/") and "@" not in rest
    is_host = is_server_name(host.removesuffix(".").replace("_", "x"))
    return CollectorAddress(scheme, host, port) if port and has_only_host and is_host else None


def is_set(log: LogConfig, option: str) -> bool:
    """Return whether an option that is true or false is true."""
    return log.options.get(option) in _TRUE


def with_node_default(log: LogConfig | None, default: LogConfig) -> LogConfig:
    """Return what counts for a container. The node's options count unless its service has another driver."""
    if log is None:
        return default
    if log.driver and log.driver != (default.driver or "json-file"):
        return log
    return LogConfig(log.driver or default.driver, {**default.options, **log.options})


def check_log(log: LogConfig) -> None:
    """Check a driver and its options. Raises `InvalidArgument` with the value and what to use instead."""
    log_limits(log)
    checks = {**_OF_DRIVERS.get(log.driver, {"compress": _TRUTH}), **_OF_ALL}
    for option, value in log.options.items():
        if option in LIMIT_OPTIONS:
            continue
        if option not in checks:
            known = ", ".join((*checks, *LIMIT_OPTIONS))
            raise InvalidArgument(
                f"log-opt: {option!r} is not an option of {log.driver}; leave it out, or use one of {known}"
            )
        try:
            checks[option](value)
        except InvalidArgument as error:
            raise InvalidArgument(f"log-opt {option}: {error}") from None
    if log.driver in FORWARDING_DRIVERS:
        _check_together(log, collector_address(log))


def _check_together(log: LogConfig, address: CollectorAddress) -> None:
    if ("syslog-tls-cert" in log.options) != ("syslog-tls-key" in log.options):
        raise InvalidArgument(
            "log-opt: syslog-tls-cert and syslog-tls-key belong together; give both or none"
        )
    if not log.options.get(f"{log.driver}-address"):
        return  # the node may have one
    for prefix, scheme in (("syslog-tls-", "tcp+tls"), ("gelf-compression-", "udp"), ("gelf-tcp-", "tcp")):
        for option in log.options:
            if option.startswith(prefix) and address.scheme != scheme:
                raise InvalidArgument(
                    f"log-opt: {option} cannot be used with {address}; leave it out, or use {scheme}://"
                )


def _like(pattern: str, remedy: str) -> _Check:
    def check(value: str) -> None:
        if not re.fullmatch(pattern, value):
            raise InvalidArgument(f"{value!r} is not valid; use {remedy}")

    return check


def _one_of(*words: str) -> _Check:
    return _like("|".join(words), f"{', '.join(words[:-1])} or {words[-1]}")


def _check_pattern(value: str) -> None:
    """Refuse what is no pattern at all. One that only Python reads, such as a lookbehind, gets a warning elsewhere."""
    try:
        searcher(value)
    except InvalidArgument as fault:
        try:
            with warnings.catch_warnings(action="ignore"):  # of syntax that may change
                re.compile(value)
        except (re.error, RecursionError, OverflowError, ValueError):
            raise InvalidArgument(
                f"{value!r} is not a regular expression ({fault}); write it like ^(APP|TEAM)_"
            ) from None


_ANY: _Check = str
_TRUTH = _like("|".join(_TRUE + _FALSE), "true or false")
_COUNT = _like("[0-9]{1,20}", "a number such as 3")
_DURATION = _like(r"0|([0-9]+(\.[0-9]+)?(ns|us|µs|ms|s|m|h))+", "a duration such as 500ms")
_FILE = _like(r"/[^\x00-\x1f]+", "the absolute path of a file on the nodes")

_OF_ALL: Mapping[str, _Check] = {
    "tag": check_tag,
    "labels": _ANY,
    "labels-regex": _check_pattern,
    "env": _ANY,
    "env-regex": _check_pattern,
    "mode": _one_of("blocking", "non-blocking"),
    "max-buffer-size": size_bytes,
    "cache-compress": _TRUTH,
    "cache-disabled": _like(
        "|".join(_FALSE), "cache-max-size to keep less: lines are sent from the files on the node"
    ),
}
_OF_DRIVERS: Mapping[str, Mapping[str, _Check]] = {
    "journald": {},
    "syslog": {
        "syslog-address": _ANY,
        "syslog-facility": _like("|".join(SYSLOG_FACILITIES), "a name such as daemon or local0, or 0 to 23"),
        "syslog-format": _one_of("rfc3164", "rfc5424", "rfc5424micro"),
        "syslog-tls-ca-cert": _FILE,
        "syslog-tls-cert": _FILE,
        "syslog-tls-key": _FILE,
        "syslog-tls-skip-verify": _TRUTH,
    },
    "fluentd": {
        "fluentd-address": _ANY,
        "fluentd-request-ack": _TRUTH,
        "fluentd-sub-second-precision": _TRUTH,
        "fluentd-async": _TRUTH,
        "fluentd-async-connect": _TRUTH,
        "fluentd-async-reconnect-interval": _DURATION,
        "fluentd-buffer-limit": size_bytes,
        "fluentd-max-retries": _COUNT,
        "fluentd-retry-wait": _DURATION,
        "fluentd-read-timeout": _DURATION,
        "fluentd-write-timeout": _DURATION,
    },
    "gelf": {
        "gelf-address": _ANY,
        "gelf-compression-type": _one_of("gzip", "zlib", "none"),
        "gelf-compression-level": _like("-1|[0-9]", "-1 to 9"),
        "gelf-tcp-max-reconnect": _COUNT,
        "gelf-tcp-reconnect-delay": _COUNT,
    },
}
