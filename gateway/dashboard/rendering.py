"""Fills the templates. Pure, but for reading them."""

import re
from pathlib import Path

from jinja2 import Environment, FileSystemLoader, StrictUndefined

from covey.model.images.newer_images import newer_image_note
from covey.model.names import node_name
from covey.model.quantity import age, cpus_text, data_size, memory_size, memory_text, plural
from covey.model.updates.paused_releases import without_remedies
from covey.wording import tasks, text
from covey.wording.hidden_values import may_hold_values

from .log_lines import visible
from .page import stack_url, url
from .pages.node_loads import has_logs
from .pages.problems import card_advice, useful_advice

_UNBROKEN_CHARS = 13


def _finalize(value: object) -> object:
    """What a macro returns is a subclass of `str`, and has been through here."""
    return visible(value) if type(value) is str and not value.isprintable() else value


_ENVIRONMENT = Environment(
    finalize=_finalize,
    loader=FileSystemLoader(Path(__file__).parent / "templates"),
    autoescape=True,
    undefined=StrictUndefined,
    trim_blocks=True,
    lstrip_blocks=True,
    auto_reload=False,
)


def _code_spans(sentence: str) -> list[tuple[str, bool]]:
    """Split a message at its backticks, which enclose commands. An odd one is part of the text."""
    parts = sentence.split("`")
    if len(parts) % 2 == 0:
        parts[-2:] = ["`".join(parts[-2:])]
    return [(part, place % 2 == 1) for place, part in enumerate(parts)]


def _name_parts(name: str) -> list[str]:
    """Split a long name where a line may break: after `_`, `.` and `/`."""
    return re.split(r"(?<=[_./])(?=\w)", name) if len(name) > _UNBROKEN_CHARS else [name]


_ENVIRONMENT.globals.update(url=url, stack_url=stack_url, newer_image_note=newer_image_note)
_ENVIRONMENT.filters.update(
    age=age,
    card_advice=card_advice,
    without_remedies=without_remedies,
    ago=text.ago,
    code_spans=_code_spans,
    counted=lambda number, noun: f"{number:,} {plural(number, noun)}",
    cpus=cpus_text,
    data_size=data_size,
    date=lambda ns: f"{(text.date(ns) or '')[:19].replace('T', ' ')} UTC",
    enum_text=text.enum_text,
    first_few=text.first_few,
    memory_size=memory_size,
    memory_text=memory_text,
    mode_word=tasks.mode_word,
    name_parts=_name_parts,
    node_name=node_name,
    ports_and_routes=tasks.ports_and_routes,
    replicas=tasks.replicas,
    short=text.short,
    has_logs=has_logs,
    may_hold_values=may_hold_values,
    is_private=lambda path: path.startswith("env "),
    useful_advice=useful_advice,
    without_digest=lambda image: image.partition("@")[0],
)


def render(template: str, /, **values: object) -> str:
    """Return a template with these values."""
    return _ENVIRONMENT.get_template(template).render(values)
