"""Turns answers into flat fields, with placeholders for what differs between two runs on the same dockerd.

Nothing here is about Covey: what it does differently belongs in `meant_differences.toml`.
"""

import json
import re
from collections.abc import Iterator, Mapping
from typing import Any

Fields = dict[str, str]
"""Values as JSON, by paths such as `inspect.<a>.State.Status`."""

# These depend on how many health checks have run.
_LEFT_OUT = re.compile(r".*\.(ExecIDs|Health\.Log|Health\.FailingStreak)")
# Of these, it only counts whether they have a value.
_ARBITRARY = re.compile(
    r".*\.(Pid|State\.Error|Error\.Message|EndpointID|Sandbox(ID|Key)|MacAddress|IP(Address|PrefixLen)|Gateway|Mountpoint"
    r"|(ResolvConf|Hostname|Hosts|Log)Path|GraphDriver\.Data|(bridge|host|none)\.NetworkID)|list\.[^.]*\.Created"
)
_PATTERNS = (
    (r"2\d{3}-\d\d-\d\dT[\d:.]+(Z|[+-][\d:]+)", "<time>"),
    (r"Less than a second|About a minute|\d+ (second|minute)s?", "<a while>"),
    (r'^"/.*/volumes/.*"$', '"<folder of a volume>"'),
)
_DYNAMIC_PORT = re.compile(r"\b[3-6]\d{4}\b")


def fields_of(answers: Mapping[str, object], placeholders: Mapping[str, str]) -> Fields:
    """`placeholders` are for ids and the like, and are replaced in their order."""
    text = json.dumps(answers)
    for own, placeholder in placeholders.items():
        text = text.replace(own, placeholder)
    return dict(field for path, value in json.loads(text).items() for field in _flatten(path, value))


def _flatten(path: str, value: Any) -> Iterator[tuple[str, str]]:
    if _LEFT_OUT.fullmatch(path):
        return
    if path.endswith((".State.Error", ".Error.Message")) and "port is already allocated" in value:
        yield path, '"<port is taken>"'
        return
    value = value and ("<set>" if _ARBITRARY.fullmatch(path) else _by_key(path, value))
    if value and isinstance(value, dict):
        for key, each in value.items():
            yield from _flatten(f"{path}.{key}", each)
        return
    text = json.dumps(value, sort_keys=True)
    for pattern, placeholder in _PATTERNS:
        text = re.sub(pattern, placeholder, text)
    yield path, _DYNAMIC_PORT.sub("<dynamic>", text) if ".Ports" in path else text


def _by_key(path: str, value: Any) -> Any:
    """Give keys to the members of lists whose order means nothing, and values to the members of sets."""
    match path.split(".")[2:]:
        case ["Mounts"]:
            return {each["Destination"]: each for each in value}
        case ["HostConfig", "Mounts"]:
            return dict(enumerate(value))
        case ["Config", "Env"]:
            return {each.partition("=")[0]: each for each in value}
        case ["Config", "Volumes" | "ExposedPorts"] | [*_, "Aliases" | "DNSNames"]:
            return dict.fromkeys(value, "listed")
        case ["NetworkSettings", "Networks"]:
            return {name: {"listed": True, **each} for name, each in value.items()}
        case ["NetworkSettings", "Ports"]:
            return {
                port: sorted(f"{each['HostIp']}:{each['HostPort']}" for each in bound or ()) or "exposed"
                for port, bound in value.items()
            }
        case ["Ports"]:
            return sorted(
                f"{each.get('IP', '')}:{each.get('PublicPort', '')}->{each['PrivatePort']}/{each['Type']}"
                for each in value
            )
        case _:
            return value
