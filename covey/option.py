"""What a field of the model declares besides its type and default: its feature level, its label and its bounds.

```python
shm_bytes: Annotated[int, Option(since=2, label="shm-size", docker="ShmSize", bounds=not_negative("0 means 64m"))] = 0
```

`fields_of` reads the declarations. Feature levels (`covey.feature_level`), histories (`covey.model.difference`), range
checks (`covey.validation.errors`), the paths that flags set (`cli.spec.fields`) and the translation into Docker's
JSON (`covey.docker_json.plain_fields`) derive from them.
msgspec ignores an `Option`, so it changes no stored byte, and stored values outside their bounds can still be read.

Code that reads the types of the model's fields must look through `Annotated`.
"""

from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import contextmanager
from enum import Enum
from functools import cache
from typing import Annotated, Any, get_args, get_origin, get_type_hints

from msgspec import Struct
from msgspec.structs import replace

from covey.errors import InvalidArgument


class Bounds(Struct, frozen=True):
    """The range of a number. `most` None means no maximum; with `or_zero`, 0 is accepted as well.

    A value outside is refused as `LABEL: VALUE PROBLEM`. `shown` turns the value into what people would write.
    """

    least: float
    most: float | None
    problem: str
    or_zero: bool = False
    shown: Callable[[Any], object] | None = None

    def allow(self, value: float) -> bool:
        """Return whether a value is in the range. NaN is not."""
        within = self.least <= value and (self.most is None or value <= self.most)
        return within or (self.or_zero and value == 0)


def not_negative(meaning: str) -> Bounds:
    """Return the bounds 0 or more. `meaning` says what 0 does."""
    return Bounds(0, None, f"is negative; use 0 or more ({meaning})")


def between(least: int, most: int, example: str = "") -> Bounds:
    """Return the bounds from `least` to `most`."""
    return Bounds(least, most, f"is out of range; use {least} to {most}{example and f' ({example})'}")


class Option(Struct, frozen=True, kw_only=True):
    """The declaration of a field. For a field that holds structs, `since` and the flags cover their fields, too.

    - `since`: the feature level of the first release that stores the field. `members_since` has the same for members
      that were added to the field's enumeration later, and for new values of a text.
    - `managers_only`: agents do not act on it, so tasks that have it may run on nodes with an older release.
    - `label`: its name in histories and errors, which is that of its flag. By default it is the label of the struct
      that has the field, and the field's name without its unit: `restart.delay_ns` is `restart-delay`. The empty label
      is for structs whose fields have no common prefix.
    - `bounds`: the values that managers accept.
    - `unset_at_zero`: 0 means that it is not set, so histories do not show it.
    - `in_stack_files`: False if stack files have no key for it. Deploying a stack then keeps the service's value.
    - `docker`: for a field of the container that Docker's JSON has unchanged, its name there. If services and single
      containers have different names for it, both, with a space between them.
    """

    since: int = 1
    members_since: tuple[tuple[Enum | str, int], ...] = ()
    managers_only: bool = False
    label: str | None = None
    bounds: Bounds | None = None
    unset_at_zero: bool = False
    in_stack_files: bool = True
    docker: str = ""


class DeclaredField(Struct, frozen=True):
    """A field with its declaration. `path` leads to it from the outermost struct: `task.container.mounts.target`.

    `container` is `tuple`, `dict` or None, and `element` the type of the value, or of the values in the container.
    If that is a struct, `fields` are its fields.
    """

    name: str
    path: str
    label: str
    default: Any
    container: type | None
    element: type
    option: Option
    fields: "tuple[DeclaredField, ...]"

    def values(self, owner: Struct) -> Sequence[Any]:
        """Return what `owner` has in this field: the entries of a list or map, one value, or none."""
        value = getattr(owner, self.name)
        if self.container is None:
            return () if value is None else (value,)
        return tuple(value.values() if self.container is dict else value)


@cache
def fields_of(
    kind: type[Struct], wanted: Callable[[Option], object] | None = None
) -> tuple[DeclaredField, ...]:
    """Return the fields of a struct; with `wanted`, only those that it accepts, and the fields that lead to them."""
    return tuple(_read(kind, "", "") if wanted is None else _select(fields_of(kind), wanted))


def option_of(kind: type[Struct], name: str) -> Option:
    """Return the declaration of one field that has one. Unlike `fields_of`, this is cheap enough for an import."""
    option: Option = get_args(kind.__annotations__[name])[1]
    return option


def leaves(fields: Sequence[DeclaredField]) -> Iterator[DeclaredField]:
    """Yield the fields, with those of single structs in place of the struct. Lists are not entered."""
    for field in fields:
        yield from leaves(field.fields) if field.fields and field.container is None else (field,)


@contextmanager
def checking(label: str) -> Generator[None]:
    """Let a value that is refused within be that of the option with this label, whatever the message calls it."""
    try:
        yield
    except InvalidArgument as error:
        error.field = label
        raise


def _read(kind: type[Struct], path: str, prefix: str) -> Iterator[DeclaredField]:
    defaults, hints = kind(), get_type_hints(kind, include_extras=True)
    for name in kind.__struct_fields__:
        hint, option = (
            get_args(hints[name]) if get_origin(hints[name]) is Annotated else (hints[name], Option())
        )
        origin = get_origin(hint)
        container = origin if origin in (tuple, dict) else None
        element = get_args(hint)[1 if origin is dict else 0] if origin else hint  # `X | None` gives X
        word = name.removesuffix("_ns").removesuffix("_bytes").replace("nano_cpus", "cpu").replace("_", "-")
        label = prefix + word if option.label is None else option.label
        inner_prefix = label and label + (" " if container else "-")
        inner = tuple(_read(element, f"{path}{name}.", inner_prefix)) if issubclass(element, Struct) else ()
        yield DeclaredField(
            name, path + name, label, getattr(defaults, name), container, element, option, inner
        )


def _select(fields: Sequence[DeclaredField], wanted: Callable[[Option], object]) -> Iterator[DeclaredField]:
    for field in fields:
        inner = tuple(_select(field.fields, wanted))
        if inner or wanted(field.option):
            yield replace(field, fields=inner)
