"""Fills the templates. Pure, but for reading them."""

import re
from pathlib import Path

from jinja2 import Environment, FileSystemLoader, StrictUndefined

from covey.model.names import node_name
from covey.model.quantity import age, cpus_text, memory_size, plural
from covey.wording import tasks, text

from .page import url

# Control characters but tab and newline, and those that turn the direction of the text around them.
_INVISIBLE = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]")


def visible(words: str) -> str:
    """Write out the characters that would hide or reorder text: `\\x1b`, `\\u202e`."""
    return _INVISIBLE.sub(lambda found: ascii(found[0])[1:-1], words)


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


_ENVIRONMENT.globals.update(url=url)
_ENVIRONMENT.filters.update(
    age=age,
    ago=text.ago,
    code_spans=_code_spans,
    counted=lambda number, noun: f"{number:,} {plural(number, noun)}",
    cpus=cpus_text,
    enum_text=text.enum_text,
    first_few=text.first_few,
    memory_size=memory_size,
    mode_word=tasks.mode_word,
    node_name=node_name,
    ports_and_routes=tasks.ports_and_routes,
    replicas=tasks.replicas,
    short=text.short,
    without_digest=lambda image: image.partition("@")[0],
)


def render(template: str, /, **values: object) -> str:
    """Return a template with these values."""
    return _ENVIRONMENT.get_template(template).render(values)
