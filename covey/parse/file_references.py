"""Secrets and configs of a service: `NAME`, or `source=NAME,target=PATH,uid=1000,gid=1000,mode=0400,version=2`.

A secret with `env=VARIABLE` is that variable instead of a file.
"""

import re

from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.model.specs import FileReference
from covey.model.templates.secret_variables import name_fault

from .pairs import pairs

_KEYS = "source, target, uid, gid, mode and version, and for secrets env"
_OF_FILES = ("target", "uid", "gid", "mode")
_OCTAL = re.compile("(0o)?[0-7]{1,5}")
_NUMBER = re.compile("[0-9]{1,10}")


def file_reference(text: str) -> FileReference:
    """Parse the value of `--secret` or `--config`. Without a version, the service gets the newest one."""
    found = FileReference()
    for key, value in pairs(text):
        if value is None and "," not in text:
            return FileReference(file=text, name=text)
        found = _with(found, key, value or "", text)
    if not found.file:
        raise InvalidArgument(f"{text!r} has no source; write it like source=NAME,target=PATH")
    if found.env and (key := next((key for key, _ in pairs(text) if key in _OF_FILES), "")):
        raise InvalidArgument(
            f"{text!r}: with env there is no file, so leave {key} out; for a file too, give the secret twice"
        )
    return found


def _with(found: FileReference, key: str, value: str, text: str) -> FileReference:
    match key:
        case "source" | "src" if value:
            return replace(found, file=value, name=value)
        case "target" if value:
            return replace(found, target=value)
        case "env":
            if fault := name_fault(value):  # not repeated: it may be NAME=VALUE
                raise InvalidArgument(f"env {fault}")
            return replace(found, env=value)
        case "uid":
            return replace(found, uid=_number(key, value, text, "; write the id of a user"))
        case "gid":
            return replace(found, gid=_number(key, value, text, "; write the id of a group"))
        case "version":
            return replace(found, version=_number(key, value, text, "; `inspect` lists the versions"))
        case "mode":
            if not _OCTAL.fullmatch(value):
                raise InvalidArgument(f"{text!r}: mode {value!r} is not a file mode; write one like 0440")
            return replace(found, mode=int(value, 8))
        case "source" | "src" | "target":
            raise InvalidArgument(f"{text!r}: {key} has no value; write it like source=NAME,target=PATH")
        case _:
            raise InvalidArgument(f"{text!r}: unknown key {key!r}; valid keys: {_KEYS}")


def _number(key: str, value: str, text: str, remedy: str) -> int:
    if not _NUMBER.fullmatch(value):
        raise InvalidArgument(f"{text!r}: {key} {value!r} is not a number{remedy}")
    return int(value)
