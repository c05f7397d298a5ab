"""Secrets that containers get as environment variables: which data a variable can have, and the label for them. Pure.

Docker's API knows only files. There a variable is the file `docker_target`, and the label names those that are variables.
No error shows a value, or a part of one.

The data is not trimmed; a single line that ends with a newline gets a warning. The secret overrides a variable of the
image, and the service cannot set one of the same name. A secret can be given twice, as a file and as a variable;
`--secret-rm` removes both. A target that is taken off the label becomes a file again.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from covey import limits
from covey.errors import InvalidArgument
from covey.model.specs import ContainerSpec, FileReference, ServiceSpec

SECRET_ENV_LABEL: Final = "covey.secret-env"  # noqa: S105  no password

_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_.-]{0,254}")
_AS_FILE = "or give it to the service as a file"


def name_fault(name: str) -> str:
    """Say why a secret cannot be the variable with this name; nothing if it can."""
    if _NAME.fullmatch(name):
        return ""
    return "is not the name of a variable; use letters, digits, _, - and ., and begin with a letter or _"


def variables_of(container: ContainerSpec) -> tuple[FileReference, ...]:
    """Return the secrets that a container gets as variables."""
    return tuple(each for each in container.secrets if each.env)


def check_values(values: Iterable[tuple[FileReference, bytes]]) -> None:
    """Raise `InvalidArgument` unless a process can have all this data in its environment.

    OCI runtimes must never get anything else: runc prints a value with a null byte in its error.
    """
    total = 0
    for reference, data in values:
        if fault := _value_fault(reference.env, data):
            raise InvalidArgument(
                f"secret {reference.name} cannot be the variable {reference.env}: {fault}", field="secret"
            )
        total += len(data)
    if total > (most := limits.secret_variables_bytes_max):
        raise InvalidArgument(
            f"the secrets that are variables have {total} bytes together, more than the maximum of {most}; "
            "give the large ones to the service as files",
            field="secret",
        )


def _value_fault(name: str, data: bytes) -> str:
    if len(data) > (most := limits.variable_bytes_max - len(f"{name}=\0")):
        return f"it has {len(data)} bytes, and this variable can have {most}; make it shorter, {_AS_FILE}"
    if b"\0" in data:
        return f"it has a null byte; encode it, for example with base64, {_AS_FILE}"
    try:
        data.decode()
    except UnicodeDecodeError:
        return f"it is not UTF-8 text; encode it, for example with base64, {_AS_FILE}"
    return ""


def line_end_warning(reference: FileReference, data: bytes) -> str:
    """Warn of a single line with a line end, as `echo` writes it. Texts of more lines, such as keys, need theirs."""
    if not data.endswith(b"\n") or b"\n" in data.rstrip(b"\r\n"):
        return ""
    return (
        f"secret {reference.name} ends with a newline, which is part of the variable {reference.env}; if "
        "that is not intended, store it again without, for example with printf %s instead of echo"
    )


def docker_target(reference: FileReference) -> str:
    """Return the name of the file that Docker's clients see for a secret or config."""
    return reference.target or reference.env or reference.name or reference.file


def follow_secret_label(
    spec: ServiceSpec, labels_before: Mapping[str, str], kept: Sequence[FileReference] = ()
) -> ServiceSpec:
    """Make variables of the secrets whose targets the label names, and files of those that it no longer names.

    `kept` are the secrets before an update by Docker's clients, which send only files: a new one with the target of
    a variable there is that variable.
    Raises `InvalidArgument` for a new name that is the target of no secret.
    """
    named, before = _names(spec.labels), _names(labels_before)
    container, gone = spec.task.container, before - named
    present = {each.env for each in variables_of(container)}
    inherited = {docker_target(each): each.env for each in kept if each.env}

    def followed(secret: FileReference) -> FileReference:
        target = docker_target(secret)
        wanted = target if target in named else "" if secret in kept else inherited.get(target, "")
        env = secret.env or ("" if wanted in present else wanted)
        if env in gone:
            return replace(secret, target=target, env="")
        return (
            FileReference(secret.file, secret.name, secret.version, secret.target, env=env) if env else secret
        )

    container = replace(container, secrets=tuple(map(followed, container.secrets)))
    if missing := sorted(named - before - {each.env for each in container.secrets}):
        raise InvalidArgument(
            f"label {SECRET_ENV_LABEL}: no secret of the service has the target {missing[0]!r}; add one with "
            f"source=NAME,target={missing[0]}, or correct the label"
        )
    return replace(spec, task=replace(spec.task, container=container))


def _names(labels: Mapping[str, str]) -> set[str]:
    return set(labels.get(SECRET_ENV_LABEL, "").replace(",", " ").split())
