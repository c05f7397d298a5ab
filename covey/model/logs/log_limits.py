"""How much of a container's output is kept: the options `max-size` and `max-file` of Docker's log drivers."""

from msgspec import Struct
from msgspec.structs import replace

from covey import limits
from covey.errors import InvalidArgument
from covey.model.quantity import size_bytes, size_text
from covey.model.specs import FORWARDING_DRIVERS, LogConfig

DRIVERS = ("json-file", "local", "none", *FORWARDING_DRIVERS)
"""Nodes store logs in the same way with all but `none`. The names are Docker's."""

LIMIT_OPTIONS = ("max-size", "max-file", "cache-max-size", "cache-max-file")
"""For drivers that send to a collector, Docker has the last two."""

ATTRIBUTE_OPTIONS = ("tag", "labels", "labels-regex", "env", "env-regex")
_OTHER_OPTIONS = (*ATTRIBUTE_OPTIONS, "compress", "mode", "max-buffer-size")
_FILE_OPTIONS = ("max-size", "max-file", *_OTHER_OPTIONS)


class LogLimits(Struct, frozen=True, gc=False):
    """At most `files` files of `max_bytes` each are kept. With 0 files, the output is dropped."""

    max_bytes: int = limits.container_log_bytes_max
    files: int = limits.container_log_files


def log_limits(log: LogConfig | None) -> LogLimits:
    """Return what a log configuration means. Raises `InvalidArgument` with the value and what to use instead."""
    if log is None:
        return LogLimits()
    driver = log.driver or DRIVERS[0]
    if driver not in DRIVERS:
        raise InvalidArgument(
            f"log-driver: {driver!r} is not supported; use one of {', '.join(DRIVERS)}, or let a log collector read "
            "the nodes' files STATE/containers/*/log, which have the format of CRI"
        )
    found = LogLimits(files=0) if driver == "none" else LogLimits()
    for option, value in log.options.items():
        if driver in FORWARDING_DRIVERS:
            option = option.removeprefix("cache-")
        elif driver == "none" or option not in _FILE_OPTIONS:
            known = "no options" if driver == "none" else f"only {', '.join(_FILE_OPTIONS)}"
            other = "" if log.driver else ", or name the driver that has it"
            raise InvalidArgument(
                f"log-opt: {option!r} is not supported: {driver} has {known}; leave it out{other}"
            )
        if option == "max-size":
            found = replace(found, max_bytes=_max_size(value))
        elif option == "max-file":
            found = replace(found, files=_max_file(value))
    return found


def other_file_options(log: LogConfig | None) -> dict[str, str]:
    """Return the options of `json-file` or `local` that are not limits."""
    if log is None or log.driver in FORWARDING_DRIVERS:
        return {}
    return {option: value for option, value in log.options.items() if option in _OTHER_OPTIONS}


def _max_size(value: str) -> int:
    try:
        size = size_bytes(value)
    except InvalidArgument as error:
        raise InvalidArgument(f"log-opt max-size: {error}") from None
    if size < limits.container_log_bytes_min:
        least = size_text(limits.container_log_bytes_min)
        raise InvalidArgument(
            f"log-opt max-size: {value!r} is below the minimum of {least}; use that or more"
        )
    return size


def _max_file(value: str) -> int:
    most = limits.container_log_files_max
    if not (value.isascii() and value.isdecimal() and 0 < int(value[:9]) <= most):
        raise InvalidArgument(f"log-opt max-file: {value!r} is not a number from 1 to {most}")
    return min(int(value.lstrip("0")[:9]), most)  # stored specs can have more, after leading zeros
