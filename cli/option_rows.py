"""The rows of the table in `service_options`."""

from dataclasses import dataclass
from typing import Any

import click


@dataclass(frozen=True, slots=True)
class SingleOption:
    """An option with one value, the same in create and update."""

    flags: str
    kind: click.ParamType[Any] | type
    help: str


@dataclass(frozen=True, slots=True)
class RepeatedOption:
    """An option that can be repeated: `--X` in create, `--X-add` and `--X-rm` in update.

    If it is `short_in_update`, `--X` does the same as `--X-add` there.
    """

    flags: str
    kind: click.ParamType[Any] | type
    removal: click.ParamType[Any] | type
    help: str
    removes_by: str
    removal_help: str
    short_in_update: bool = False
