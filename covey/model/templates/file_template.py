"""Templates in the data of secrets and configs: Go's (`covey.gotemplate`), with three more functions. Pure.

`{{secret "NAME"}}` and `{{config "NAME"}}` are the data of another secret or config of the same service, by its name or
its target, and `{{env "NAME"}}` is a variable of the container. Data need not be text: bytes that are not UTF-8 stay
as they are. Errors never quote a secret, nor a value that a template has read.
"""

from collections.abc import Callable
from typing import Any

from covey import limits
from covey.errors import InvalidArgument
from covey.gotemplate import Fields, GoTemplateFault, Template, read
from covey.gotemplate.functions import FUNCTIONS, TemplateFunction

from .template import Facts

CallFunction = Callable[[str, str], bytes | None]
"""Return what a function gives for an argument, or None if there is no such secret or config."""

_OWN = ("secret", "config", "env")


class InvalidFile(InvalidArgument):
    """A secret or config is refused, by a message that names it."""


class _Labels(dict[str, str]):
    """Labels, as templates see them: one that is missing is an empty text."""

    def get(self, key: str, default: Any = None) -> Any:
        return super().get(key, "")


def check_file_template(noun: str, name: str, data: bytes) -> None:
    """Raise `InvalidArgument` unless the data of a `secret` or `config` is a template."""
    _parsed(noun, name, data)


def fill_file_template(noun: str, name: str, data: bytes, facts: Facts, call: CallFunction) -> bytes:
    """Return the data with its templates filled in. Raises `InvalidArgument` for what the service does not have."""

    def function(kind: str) -> TemplateFunction:
        def run(argument: Any) -> str:
            if not isinstance(argument, str):
                raise GoTemplateFault(f"{kind} takes a name")
            found = call(kind, argument)
            if found is None:
                named = f"{kind} {argument!r}" if noun == "config" else f"a {kind}"
                raise InvalidArgument(
                    f"{noun} {name} has a template that names {named}, which the service does not have; "
                    f"add it to the service with --{kind}-add"
                )
            return _decoded(found)

        return TemplateFunction(run, f'{kind} "NAME"')

    template = _parsed(noun, name, data)
    try:
        functions = {**FUNCTIONS, **{kind: function(kind) for kind in _OWN}}
        text = template.execute(_values(facts), functions, limits.file_template_work_max)
    except (GoTemplateFault, UnicodeError) as fault:
        line = _line(template.text, fault.at if isinstance(fault, GoTemplateFault) else -1)
        raise InvalidArgument(
            f"{noun} {name}: the template{line} cannot be filled in; try it with fewer functions at once"
        ) from None
    filled, most = text.encode(errors="surrogateescape"), limits.filled_file_bytes_max
    if len(filled) > most:
        raise InvalidArgument(
            f"{noun} {name} has {len(filled)} bytes once its templates are filled in, more "
            f"than the maximum of {most}; include large secrets and configs less often in it"
        )
    return filled


def _parsed(noun: str, name: str, data: bytes) -> Template:
    if (count := data.count(b"{{")) > limits.file_templates_max:
        raise InvalidFile(
            f"{noun} {name} has {count} templates, more than the maximum of {limits.file_templates_max}; split it"
        )
    text = _decoded(data)
    try:
        return read(text, (*FUNCTIONS, *_OWN))
    except GoTemplateFault as fault:
        reason = f": {fault}" if noun == "config" else " is not valid"
        raise InvalidArgument(
            f"{noun} {name}: the template{_line(text, fault.at)}{reason}; write {{{{`{{{{`}}}} for literal braces"
        ) from None


def _line(text: str, at: int) -> str:
    return f" in line {text.count(chr(10), 0, at) + 1}" if at >= 0 else ""


def _decoded(data: bytes) -> str:
    return data.decode(errors="surrogateescape")


def _values(facts: Facts) -> Fields:
    platform = Fields(OS=facts.node_os, Architecture=facts.node_architecture)
    return Fields(
        Service=Fields(ID=facts.service_id, Name=facts.service_name, Labels=_Labels(facts.service_labels)),
        Node=Fields(
            ID=facts.node_id,
            Hostname=facts.node_hostname,
            Platform=platform,
            Labels=_Labels(facts.node_labels),
        ),
        Task=Fields(ID=facts.task_id, Name=facts.task_name, Slot=facts.task_slot),
    )
