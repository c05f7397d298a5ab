"""Fills the templates. Pure, but for reading them."""

from pathlib import Path

from jinja2 import Environment, FileSystemLoader, StrictUndefined

from covey.model.names import node_name
from covey.model.quantity import cpus_text
from covey.wording import sizes, tasks, text

from .page import url

_ENVIRONMENT = Environment(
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


def _counted(number: int, noun: str) -> str:
    return f"{number:,} {noun}{'' if number == 1 else 's'}"


_ENVIRONMENT.globals.update(url=url)
_ENVIRONMENT.filters.update(
    age=text.age,
    ago=text.ago,
    code_spans=_code_spans,
    counted=_counted,
    cpus=cpus_text,
    enum_text=text.enum_text,
    first_few=text.first_few,
    memory_size=sizes.memory_size,
    mode_word=tasks.mode_word,
    node_name=node_name,
    ports_of=tasks.ports_of,
    replicas=tasks.replicas,
    short=text.short,
    without_digest=lambda image: image.partition("@")[0],
)


def render(template: str, /, **values: object) -> str:
    """Return a template with these values."""
    return _ENVIRONMENT.get_template(template).render(values)
