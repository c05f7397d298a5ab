"""Keeps the `--start-interval` of a health check, which buildah before 1.38 refuses in a step and drops from a base.

In buildah's store it is a label, in nanoseconds. The image gets it in its health check when it leaves the store.
"""

import json
from collections.abc import Mapping
from typing import Any

from covey.errors import InvalidArgument
from covey.model.quantity import duration_ns

from .dockerfile import BuildStep, expand

_LABEL = "covey.build.start-interval"
_FLAG = "start-interval"


def start_interval_of(config: Mapping[str, Any]) -> int:
    """Return the start interval of an image in buildah's store; 0 if it has none."""
    label = (config.get("Labels") or {}).get(_LABEL, "")
    return int(label) if label.isdecimal() else (config.get("Healthcheck") or {}).get("StartInterval", 0)


def split_health_check(step: BuildStep) -> tuple[BuildStep, int]:
    """Return a HEALTHCHECK without its start interval, and that. Raises `InvalidArgument`."""
    try:
        return step.without(_FLAG), duration_ns(expand(step.flag(_FLAG), {}) or "0")
    except InvalidArgument as error:
        raise InvalidArgument(f"line {step.line} of the Dockerfile: {error}") from error


def label_step(start_interval_ns: int) -> BuildStep:
    """Return the step that sets the label."""
    return BuildStep(0, "LABEL", rest=f"{_LABEL}={start_interval_ns}")


def with_start_interval(configuration: bytes) -> bytes:
    """Return the configuration of an image as Docker would have it. One without the label stays as it is."""
    image = json.loads(configuration)
    config = image.get("config") or {}
    if _LABEL not in (config.get("Labels") or {}):
        return configuration
    if (start_interval_ns := start_interval_of(config)) and config.get("Healthcheck"):
        config["Healthcheck"]["StartInterval"] = start_interval_ns
    del config["Labels"][_LABEL]
    return json.dumps(image, separators=(",", ":")).encode()
