"""Reads the options of `POST /build`, and refuses those that cannot be honoured. Pure."""

from collections.abc import Mapping, Sequence

import msgspec

from covey.docker_json.parse.registry import registry_logins
from covey.errors import InvalidArgument
from covey.model.quantity import data_size
from covey.parse.build_options import tag

from ...builds.job import UNNAMED_LABEL, BuildOptions
from ..docker_request import is_set
from ..errors import NotServed

_UNSET = ("", "0", "false", "null", "[]", "{}", "default")
_REFUSED = {
    "remote": "send a folder, or use `covey build URL`",
    "squash": "copy the files into a last stage that is FROM scratch",
    "outputs": "build an image, and take its files with `docker create` and `docker cp`",
    "ulimits": "use `ulimit` in the RUN step",
    **dict.fromkeys(("securityopt", "isolation"), "leave it out"),
    **dict.fromkeys(
        ("cpushares", "cpuquota", "cpuperiod", "cpusetcpus", "cpusetmems", "memswap", "cgroupparent"),
        "leave it out: a manager sets the limits of its builds",
    ),
}


def read_build_options(pairs: Sequence[tuple[str, str]], logins: str, memory_bytes_max: int) -> BuildOptions:
    """Read the query and the header `X-Registry-Config`. As in Docker, unknown options are ignored."""
    query = dict(reversed(pairs))
    _check_honoured(query)
    names = tuple(dict.fromkeys(tag(value) for key, value in pairs if key == "t" and value))
    labels = labels_of(query) | ({} if names else {UNNAMED_LABEL: "true"})
    if (memory := read_size(query, "memory")) > memory_bytes_max:
        raise InvalidArgument(
            f"memory={memory} is more than the {data_size(memory_bytes_max)} that this manager gives a build; ask for "
            "less, or use `covey build`"
        )
    flags: dict[str, bool | str | tuple[str, ...]] = {
        "target": query.get("target", ""),
        "no_cache": is_set(query, "nocache"),
        "label": tuple(f"{key}={value}" for key, value in sorted(labels.items())),
        "network": check_network(query.get("networkmode", "")),
        "add_host": tuple(value for key, value in pairs if key == "extrahosts" and value),
        "shm_size": str(read_size(query, "shmsize") or ""),
        "memory": str(memory or ""),
    }
    return BuildOptions(
        names,
        query.get("dockerfile", ""),
        is_set(query, "pull"),
        flags,
        _mapping(query, "buildargs"),
        registry_logins(logins),
    )


def labels_of(query: Mapping[str, str]) -> dict[str, str]:
    """Return the labels that a client gives its image."""
    return _mapping(query, "labels")


def build_warnings(query: Mapping[str, str]) -> str:
    """Return lines about options that have no effect, and would not change the image."""
    if query.get("cachefrom", "") in _UNSET:
        return ""
    return "Warning: --cache-from has no effect; only the cache of this manager is used\n"


def _check_honoured(query: Mapping[str, str]) -> None:
    if query.get("version", "") not in ("", "1"):
        raise NotServed(
            "Covey speaks BuildKit's protocol only with buildx; install it, or set DOCKER_BUILDKIT=0"
        )
    for name, value in query.items():
        if name in _REFUSED and value.lower() not in _UNSET:  # the value is not shown: a URL may have a token
            raise InvalidArgument(f"the build option {name} is not supported; {_REFUSED[name]}")
        if "\0" in value:
            raise InvalidArgument(f"the build option {name} has a NUL character; remove it")


def check_network(network: str) -> str:
    """Return the network of a build's steps."""
    if network not in ("", "default", "host", "none"):
        raise InvalidArgument(f"a build cannot use the network {network!r}; use --network host or none")
    return network or "default"


def read_size(query: Mapping[str, str], name: str) -> int:
    """Read an option that is a number of bytes; 0 without it."""
    text = query.get(name) or "0"
    if not text.isdecimal() or len(text) > len(str(2**63)):
        raise InvalidArgument(f"{name}={text[:40]} is not a number of bytes; write it like {name}=268435456")
    return int(text)


def _mapping(query: Mapping[str, str], name: str) -> dict[str, str]:
    """Read an object of strings. As in Docker, null sets nothing. Errors show no values, which may be secrets."""
    try:
        read: dict[str, str | None] | None = msgspec.json.decode(
            query.get(name) or "null", type=dict[str, str | None] | None
        )
    except (msgspec.DecodeError, UnicodeError):
        raise InvalidArgument(
            f'{name} must be a JSON object of strings; write it like {{"NAME":"value"}}'
        ) from None
    return check_names({key: value for key, value in (read or {}).items() if value is not None}, name)


def check_names(found: dict[str, str], name: str) -> dict[str, str]:
    """Return the values of the option `name`, if each can be written as KEY=VALUE."""
    for key, value in found.items():
        if not key or "=" in key or "\0" in key + value:
            raise InvalidArgument(
                f"{key.partition('=')[0]!r} in {name} is invalid; use a name without =, and no NUL characters"
            )
    return found
