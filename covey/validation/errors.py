"""The form that all errors about invalid values have, and the checks that several specs share."""

import ipaddress
from collections.abc import Iterable, Mapping, Sequence

from msgspec import Struct

from covey import limits
from covey.errors import InvalidArgument
from covey.model.names import is_alias, name_fault
from covey.option import DeclaredField, Option, fields_of


def invalid(field: str, value: object, problem: str) -> InvalidArgument:
    """Make the error for an invalid value. `problem` says what is wrong with it and, after a semicolon, what to do.

    `field` is the label of an option. After a space, it may name a part of the option's value: `ulimit nofile`.
    """
    return InvalidArgument(f"{field}: {value!r} {problem}", field=field.partition(" ")[0].lstrip("-"))


def check_name(field: str, name: str) -> None:
    """Check the name of a service or network, which becomes a DNS name."""
    if fault := name_fault(name):
        raise invalid(field, name, fault)


def check_alias(alias: str) -> None:
    """Check a service's alias on a network: a DNS name, with or without a domain."""
    if not is_alias(alias):
        raise invalid(
            "network alias",
            alias,
            f"is not a DNS name; use up to {limits.alias_length_chars_max} characters: words of letters, digits, - and _ "
            "with dots between them, like db or db.example.com",
        )


def check_labels(field: str, labels: Mapping[str, str]) -> None:
    """Check the number, the keys and the size of labels."""
    if len(labels) > limits.label_count_max:
        raise invalid(
            field, len(labels), f"labels are more than the maximum of {limits.label_count_max}; remove some"
        )
    for key, value in labels.items():
        if not key or "=" in key or key != key.strip():
            raise invalid(
                field, key, "is not a valid label key; it needs a name without = and without spaces around it"
            )
        if len(key.encode()) + len(value.encode()) > limits.label_length_bytes_max:
            most = limits.label_length_bytes_max
            raise invalid(field, key[:40], f"has more than {most} bytes with its value; use a shorter one")


def check_bounds(spec: Struct) -> None:
    """Refuse the first number in a spec that is outside the bounds that its field declares."""
    _check_bounds(spec, fields_of(type(spec), _has_bounds))


def _has_bounds(option: Option) -> bool:
    return option.bounds is not None


def _check_bounds(owner: Struct, fields: Sequence[DeclaredField]) -> None:
    for field in fields:
        bounds = field.option.bounds
        for value in field.values(owner):
            if bounds is None:
                _check_bounds(value, field.fields)
            elif not bounds.allow(value):
                raise invalid(field.label, bounds.shown(value) if bounds.shown else value, bounds.problem)


def check_unique(field: str, values: Iterable[object], problem: str) -> None:
    """Refuse the first value that is given twice."""
    seen = set[object]()
    for value in values:
        if value in seen:
            raise invalid(field, value, problem)
        seen.add(value)


def is_address(text: str) -> bool:
    """Tell whether a text is an IP address of either family."""
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True


def is_word(text: str) -> bool:
    """Tell whether a text is one printable word, without spaces."""
    return bool(text) and text.isprintable() and not any(char.isspace() for char in text)


def is_number(text: str) -> bool:
    """Tell whether a text is a short decimal number. (`int` alone would also accept the digits of other scripts.)."""
    return text.isascii() and text.isdecimal() and len(text) < 10
