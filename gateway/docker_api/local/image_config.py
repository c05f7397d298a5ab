"""The configuration of an image that `docker commit` or `docker import` makes. Pure."""

import posixpath
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

import msgspec

from covey.builds.dockerfile import BuildStep, declared, expand, read_steps
from covey.docker_json.containers import DockerContainerConfig
from covey.docker_json.parse import decode
from covey.errors import InvalidArgument
from covey.model.containers.signals import signal_number
from covey.model.quantity import duration_ns
from covey.parse.exposed_ports import single_ports

JsonObject = dict[str, Any]

_MERGED = ("ExposedPorts", "Volumes", "Labels", "Healthcheck")
_REPLACED = ("User", "WorkingDir", "StopSignal", "StopTimeout", "Shell")
_INSTRUCTIONS = (
    "CMD, ENTRYPOINT, ENV, EXPOSE, HEALTHCHECK, LABEL, ONBUILD, STOPSIGNAL, USER, VOLUME or WORKDIR"
)
_DURATIONS = {
    "--interval": "Interval",
    "--timeout": "Timeout",
    "--start-period": "StartPeriod",
    "--start-interval": "StartInterval",
}


class _CommitBody(DockerContainerConfig, frozen=True):
    """What clients may set in the body of `POST /commit`."""

    OnBuild: tuple[str, ...] | None = None  # type: ignore[assignment]  # in answers, it is always null
    Shell: tuple[str, ...] | None = None


def committed_settings(
    image: JsonObject, container: JsonObject, body: bytes, changes: Sequence[str]
) -> JsonObject:
    """Return the `config` of a commit: what the request sets and, for the rest, what the container has."""
    own = {"Shell": image.get("Shell"), **container}
    given = own | {"Cmd": None}
    if body.strip() not in (b"", b"null"):
        given = msgspec.json.decode(msgspec.json.encode(decode(body, _CommitBody)))
    elif all(step.instruction != "ENTRYPOINT" for step in read_steps(changes)):
        given = own
    wanted = with_changes(given, changes)
    found = {key: wanted.get(key) or own.get(key) for key in _REPLACED}
    found |= {key: (own.get(key) or {}) | (wanted.get(key) or {}) for key in _MERGED}
    found |= {key: wanted.get(key) for key in ("Cmd", "Entrypoint", "OnBuild")}
    variables = _environment(wanted)
    inherited = (each for each in own.get("Env") or () if each.partition("=")[0] not in variables)
    found["Env"] = [*(wanted.get("Env") or ()), *inherited]
    if not found["Entrypoint"]:  # the old arguments would not fit a new entrypoint
        found["Cmd"] = found["Cmd"] or own.get("Cmd")
        if found["Entrypoint"] is None:
            found["Entrypoint"] = own.get("Entrypoint")
    return {key: value for key, value in found.items() if value}


def with_changes(settings: JsonObject, changes: Sequence[str]) -> JsonObject:
    """Apply the Dockerfile instructions of `--change`."""
    exposed = list[str]()
    for step in read_steps(changes):
        try:
            settings = settings | _changed(step, settings, _environment(settings), exposed)
        except InvalidArgument as error:
            raise InvalidArgument(f"invalid change {step.instruction[:40]}: {error}") from None
    if ports := {port: JsonObject() for port in single_ports(exposed)}:
        return settings | {"ExposedPorts": (settings.get("ExposedPorts") or {}) | ports}
    return settings


def with_layer(base: JsonObject, diff_id: str, step: Mapping[str, str]) -> bytes:
    """Return a configuration with one more layer, and `step` in its history."""
    below = (base.get("rootfs") or {}).get("diff_ids") or []
    history = base.get("history") or [{"created": base.get("created") or step["created"]} for _ in below]
    kept = {key: base[key] for key in ("architecture", "variant", "os", "config") if key in base}
    return msgspec.json.encode(
        kept
        | {key: step[key] for key in ("created", "author") if step.get(key)}
        | {
            "rootfs": {"type": "layers", "diff_ids": [*below, diff_id]},
            "history": [*history, {key: value for key, value in step.items() if value}],
        }
    )


def _changed(
    step: BuildStep, settings: JsonObject, variables: Mapping[str, str], exposed: list[str]
) -> JsonObject:
    """Return the settings that a step changes. Its ports are added to `exposed`, with their ranges as they are."""
    if not step.rest:
        raise InvalidArgument("it needs an argument")
    if step.flags and step.instruction != "HEALTHCHECK":
        raise InvalidArgument(f"unknown flag {step.flags[0]}")
    text, words = expand(step.rest, variables), [expand(each, variables) for each in step.words()]
    found: JsonObject
    match step.instruction:
        case "CMD" | "ENTRYPOINT":
            command, shell = _json_list(step.rest), settings.get("Shell") or ("/bin/sh", "-c")
            found = {step.instruction.title(): [*shell, step.rest] if command is None else command}
        case "ENV":
            found = {
                "Env": [f"{k}={v}" for k, v in (_environment(settings) | _pairs(step, variables)).items()]
            }
        case "LABEL":
            found = {"Labels": (settings.get("Labels") or {}) | _pairs(step, variables)}
        case "EXPOSE":
            exposed.extend(map(_checked_ports, words))
            found = {}
        case "VOLUME":
            found = {"Volumes": (settings.get("Volumes") or {}) | {each: {} for each in words}}
        case "WORKDIR":
            found = {
                "WorkingDir": posixpath.normpath(posixpath.join(settings.get("WorkingDir") or "/", text))
            }
        case "USER":
            found = {"User": text}
        case "STOPSIGNAL":
            signal_number(text)
            found = {"StopSignal": text}
        case "ONBUILD":
            found = {"OnBuild": [*(settings.get("OnBuild") or ()), step.rest]}
        case "HEALTHCHECK":
            found = {"Healthcheck": _health_check(step)}
        case _:
            raise InvalidArgument(f"use {_INSTRUCTIONS}")
    return found


def _environment(settings: JsonObject) -> dict[str, str]:
    return dict(each.partition("=")[::2] for each in settings.get("Env") or ())


def _json_list(text: str) -> list[str] | None:
    with suppress(msgspec.DecodeError, UnicodeError):
        return msgspec.json.decode(text, type=list[str])
    return None


def _pairs(step: BuildStep, variables: Mapping[str, str]) -> dict[str, str]:
    """Read NAME=VALUE pairs, or one NAME VALUE."""
    words = step.words()
    is_valid = all(each.find("=") > 0 for each in words) if "=" in "".join(words[:1]) else len(words) > 1
    if not is_valid:
        raise InvalidArgument("expected NAME=VALUE")
    return declared(BuildStep(step.line, "ENV", rest=step.rest), {}, variables, "\\")


def _checked_ports(text: str) -> str:
    match = re.fullmatch(r"(\d{1,5})(?:-(\d{1,5}))?(?:/(tcp|udp|sctp))?", text.lower())
    if match is None or not int(match[1]) <= int(match[2] or match[1]) <= 0xFFFF:
        raise InvalidArgument(f"{text!r} is not a port; write it like 80, 53/udp or 8000-8010")
    return text


def _health_check(step: BuildStep) -> JsonObject:
    if step.rest.upper() == "NONE":
        return {"Test": ["NONE"]}
    if not (match := re.fullmatch(r"(?i:CMD)\s+(.+)", step.rest)):
        raise InvalidArgument("expected CMD and a command, or NONE")
    command = _json_list(match[1])
    found: JsonObject = {"Test": ["CMD", *command] if command else ["CMD-SHELL", match[1]]}
    for name, _, value in (each.partition("=") for each in step.flags):
        if name in _DURATIONS:
            found[_DURATIONS[name]] = duration_ns(value)
        elif name == "--retries" and re.fullmatch(r"\d{1,9}", value):
            found["Retries"] = int(value)
        else:
            raise InvalidArgument(
                f"invalid flag {name}={value}; use {', '.join(_DURATIONS)} or --retries=NUMBER"
            )
    return found
