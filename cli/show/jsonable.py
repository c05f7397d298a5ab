"""Converts structs to JSON: all fields, enumerations by name, times as dates."""

import json
from collections.abc import Callable, Mapping, Sequence
from enum import IntEnum
from typing import Any

import msgspec

from covey.gotemplate import Fields
from covey.model.objects import Timeline
from covey.wording.text import date, enum_text

from .templates import ListTemplate

_TIME_SUFFIX = "at_ns"


def jsonable(value: Any) -> Any:
    """Convert `value` for `json`. Times such as `created_at_ns` become RFC 3339 dates such as `created_at`."""
    if isinstance(value, msgspec.Struct):
        shown = {}
        for field in msgspec.structs.fields(value):
            item = getattr(value, field.name)
            if isinstance(item, Timeline):  # shown by `covey service timeline`
                continue
            if field.name.endswith(_TIME_SUFFIX):
                shown[field.name.removesuffix("_ns")] = date(item)
            else:
                shown[field.name] = jsonable(item)
        return shown
    if isinstance(value, IntEnum):
        return enum_text(value)
    if isinstance(value, Mapping):
        return {str(key): jsonable(item) for key, item in value.items()}
    if isinstance(value, tuple | list):
        return [jsonable(item) for item in value]
    return value


def json_array(items: list[Any]) -> str:
    """Return a JSON array as text."""
    return json.dumps([jsonable(item) for item in items], indent=2, ensure_ascii=False)


def formatted(form: str | ListTemplate, items: Sequence[Any], readable: Callable[[], str]) -> str:
    """Return items for which Docker has no fields: as JSON, by a template over the names in that JSON, or `readable`."""
    if isinstance(form, ListTemplate):
        fields = [Fields(jsonable(item)) for item in items]
        headers = {name: name.replace("_", " ").upper() for item in fields for name in item}
        return form.render(fields, headers).removesuffix("\n")
    return json_array(list(items)) if form == "json" else readable()
