"""Gives a container and its commands the variables that are secrets, and keeps their values off the disk.

The values are in the container's memory file system (`memory_files.py`), and its directory has only links to there:

* `variables.json` leads to the values, for health checks and commands, also those of the next agent.
* `config.json` leads to the whole specification while the OCI runtime creates the container. Then the one without
  the variables takes its place, which is what `docker inspect` shows, also after the container's end.

All of this blocks: call it in a thread.
"""

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import msgspec

from .bundle import Bundle
from .memory_files import MemoryFiles


def write_specification(
    bundle: Bundle,
    spec: Mapping[str, Any],
    values: Mapping[str, str],
    memory: MemoryFiles,
    staged: Mapping[str, Any] | None = None,
) -> None:
    """Write the specification from which the OCI runtime creates a container with these secret variables.

    If there is a `staged` one (`idmapped_mounts.py`), the runtime gets that. It too is replaced by `spec` afterwards.
    """
    if not values and staged is None:
        bundle.config.write_bytes(msgspec.json.encode(spec))
        return
    bundle.plain_config.write_bytes(msgspec.json.encode(spec))
    whole = {**(staged or spec), "process": _with(spec["process"], values)}
    for link, content in ((bundle.variables, values), (bundle.config, whole)):
        if content:
            link.symlink_to(memory.add(bundle.id, link.name, msgspec.json.encode(content)))


def withdraw_values(bundle: Bundle, runtime_state: Path) -> None:
    """Take the values out of the specification of a container that has been created.

    crun copies it into its folder `runtime_state`, and would keep that after the container's end. runc does not.
    """
    plain, whole = bundle.plain_config, bundle.config.readlink()
    if (copy := runtime_state / bundle.config.name).exists():
        copy.write_bytes(plain.read_bytes())
    os.replace(plain, bundle.config)
    whole.unlink(missing_ok=True)


def with_values(bundle: Bundle, process: dict[str, Any]) -> dict[str, Any]:
    """Return `process` of a container's specification with its secret variables. Raises `OSError` if they are gone."""
    if not bundle.variables.is_symlink():
        return process
    return _with(process, msgspec.json.decode(bundle.variables.read_bytes(), type=dict[str, str]))


def _with(process: Mapping[str, Any], values: Mapping[str, str]) -> dict[str, Any]:
    others = (entry for entry in process["env"] if entry.partition("=")[0] not in values)
    return {**process, "env": [*others, *(f"{name}={value}" for name, value in values.items())]}
