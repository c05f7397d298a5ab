"""Templates such as `web-{{.Task.Slot}}` in host names, environment variables and mounts. Pure.

The syntax is the part of Go's `text/template` that Docker Swarm users need: the fields in `FIELDS`, labels
(`.Service.Labels.NAME` or `index .Service.Labels "any.name"`), string literals (for a literal `{{`), comments,
and trimming of spaces with `{{- ` and ` -}}`. Functions, pipes, variables and conditions are only in secrets and
configs (`covey.model.templates.file_template`). A missing label is an empty text, as in Go.

    template = { text | "{{" [ "- " ] [ value | comment ] [ " -" ] "}}" }
    value    = field | labels "." NAME | "index" labels string | string

`covey.gotemplate` splits the text into tokens; this module only says which actions are allowed. Two spellings that Go
refuses are accepted, because stored services may have them: `.Node.Labels.1st`, and `index` without spaces.

See https://pkg.go.dev/text/template, and `docker service create` under "Create services using templates".
"""

from collections.abc import Callable, Mapping
from functools import lru_cache

from msgspec import Struct

from covey.errors import InvalidArgument
from covey.gotemplate.syntax import GoTemplateFault
from covey.gotemplate.tokens import LexerFault, LexerFaultKind, Token, tokens, unquote
from covey.model.names import place_name, task_name
from covey.model.objects import Node, Task
from covey.model.specs import ServiceSpec
from covey.model.templates.credentials import names_credential


class Facts(Struct, frozen=True):
    """What templates can ask for. `task_slot` is the node's id where every node has a task."""

    service_id: str = ""
    service_name: str = ""
    service_labels: Mapping[str, str] = {}
    node_id: str = ""
    node_hostname: str = ""
    node_os: str = ""
    node_architecture: str = ""
    node_labels: Mapping[str, str] = {}
    task_id: str = ""
    task_name: str = ""
    task_slot: str = ""


def facts_of(spec: ServiceSpec, task: Task, node: Node) -> Facts:
    """Return the values for the templates of a task. `spec` is that of its revision."""
    platform = node.description.platform
    return Facts(
        service_id=task.service_id,
        service_name=spec.name,
        service_labels=spec.labels,
        node_id=node.id,
        node_hostname=node.description.hostname,
        node_os=platform.os,
        node_architecture=platform.architecture,
        node_labels=node.spec.labels,
        task_id=task.id,
        task_name=task_name(spec, task),
        task_slot=place_name(spec.mode.kind, task),
    )


FIELDS: Mapping[str, Callable[[Facts], str]] = {
    ".Service.ID": lambda facts: facts.service_id,
    ".Service.Name": lambda facts: facts.service_name,
    ".Node.ID": lambda facts: facts.node_id,
    ".Node.Hostname": lambda facts: facts.node_hostname,
    ".Node.Platform.OS": lambda facts: facts.node_os,
    ".Node.Platform.Architecture": lambda facts: facts.node_architecture,
    ".Task.ID": lambda facts: facts.task_id,
    ".Task.Name": lambda facts: facts.task_name,
    ".Task.Slot": lambda facts: facts.task_slot,
}
LABELS: Mapping[str, Callable[[Facts], Mapping[str, str]]] = {
    ".Service.Labels": lambda facts: facts.service_labels,
    ".Node.Labels": lambda facts: facts.node_labels,
}


class Field(Struct, frozen=True):
    """A value of `FIELDS`, by its name."""

    name: str


class Label(Struct, frozen=True):
    """One of the labels of `LABELS`."""

    of: str
    key: str


Part = str | Field | Label


def check(field: str, text: str) -> None:
    """Raise `InvalidArgument`, naming the field, the text, the fault and the remedy, unless `text` can be expanded."""
    parts(field, text)


def parts(field: str, text: str) -> tuple[Part, ...]:
    """Split `text` into literal texts, fields and labels. Raises `InvalidArgument`, like `check`."""
    try:
        return _parsed(text)
    except TemplateFault as fault:
        shown = text if len(text) <= _SHOWN_CHARS_MAX else text[:_SHOWN_CHARS_MAX] + "..."
        said = f"{shown!r} {fault}"
        if field.startswith("env "):  # it can be a password, of which the fault quotes a part
            said = f"the value {'is not a valid template' if names_credential(field) else fault}"
        raise InvalidArgument(f"{field}: {said}. For the text {{{{ itself, write {_BRACES}") from None


def expand(field: str, text: str, facts: Facts) -> str:
    """Expand a template. Text without `{{` does not change. Raises `InvalidArgument`, like `check`."""
    return "".join(_value(part, facts) for part in parts(field, text))


def filled_chars(text: str, facts: Facts) -> int:
    """Return how many characters `expand` would fill in, without making the text. An invalid template has none."""
    try:
        return sum(len(_value(part, facts)) for part in parts("", text) if not isinstance(part, str))
    except InvalidArgument:
        return 0


def escaped(text: str) -> str:
    """Return the template that expands to exactly this text."""
    return text.replace("{{", _BRACES)


def _value(part: Part, facts: Facts) -> str:
    match part:
        case Field(name):
            return FIELDS[name](facts)
        case Label(of, key):
            return LABELS[of](facts).get(key, "")
        case str():
            return part


# --- reading ---------------------------------------------------------------------------------------

_KNOWN = ", ".join((*FIELDS, *(f"{labels}.NAME" for labels in LABELS)))
_INDEX = 'index .Service.Labels "NAME"'
_BRACES = '{{"{{"}}'
_SHOWN_CHARS_MAX = 120  # of an invalid text, in an error


class TemplateFault(Exception):
    """What is wrong with a text, as the end of a sentence that begins with it."""


@lru_cache(maxsize=4096)
def _parsed(text: str) -> tuple[Part, ...]:
    """Read a template. The result is cached, because all tasks of a service have the same templates."""
    found, action = list[Part](), list[Token]()
    try:
        for token in tokens(text, backslashes=False, digit_fields=True):
            if token.kind == "text":
                found.append(token.text)
            elif token.kind == "close":
                found.append(_part(action))
                action.clear()
            elif token.kind in ("fields", "word", "quoted", "raw"):
                action.append(token)
            else:
                raise _refusal(text, "character", token.at)
    except LexerFault as fault:
        raise _refusal(text, fault.kind, fault.at) from None
    return tuple(part for part in found if part != "")


def _refusal(text: str, kind: LexerFaultKind, at: int) -> TemplateFault:
    match kind:
        case "comment":
            return TemplateFault("has a comment that does not end its action; write {{/* ... */}}")
        case "unclosed":
            return TemplateFault(f"has an unclosed {text[at : at + 22]!r}; close it with }}}}")
        case "character":
            return TemplateFault(
                f"has {text[at : at + 10]!r} in an action, which is not understood; use one of {_KNOWN}"
            )


def _part(action: list[Token]) -> Part:
    """Return the value of an action."""
    match action:
        case []:
            raise TemplateFault(f"has empty braces; use one of {_KNOWN}")
        case [Token("fields", chain)]:
            return _field(chain)
        case [Token("raw" | "quoted" as kind, literal)]:
            return go_string(kind, literal)
        case [Token("word", "index"), Token("fields", labels), Token("raw" | "quoted" as kind, key)]:
            if labels not in LABELS:
                raise TemplateFault(f"calls index on {labels}; index works only on {' and '.join(LABELS)}")
            return Label(labels, go_string(kind, key))
        case [Token("word", "index"), *_]:
            raise TemplateFault(f"has an index that is not like {_INDEX}")
        case [Token("word", word), *_]:
            raise TemplateFault(f"calls {word!r}, which is not a function here; use one of {_KNOWN}")
        case _:
            raise TemplateFault(
                f"has several values in one pair of braces; give each its own, or use {_INDEX}"
            )


def _field(chain: str) -> Part:
    if chain in FIELDS:
        return Field(chain)
    for labels in LABELS:
        if chain == labels:
            raise TemplateFault(
                f'names all of {chain}; name one of them: {chain}.NAME, or index {chain} "NAME"'
            )
        if chain.startswith(f"{labels}."):
            key = chain.removeprefix(f"{labels}.")
            if "." in key:
                raise TemplateFault(f'names {chain}, whose key has dots in it; write index {labels} "{key}"')
            return Label(labels, key)
    raise TemplateFault(f"names {chain}, which does not exist; valid fields: {_KNOWN}")


def go_string(kind: str, literal: str) -> str:
    """Parse a literal of Go, `quoted` or `raw` (in backquotes). Raises `TemplateFault`."""
    try:
        return unquote(kind, literal)
    except GoTemplateFault as fault:
        raise TemplateFault(str(fault)) from None
