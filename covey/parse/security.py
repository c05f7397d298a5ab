"""`--security-opt`: `no-new-privileges`, `seccomp=unconfined` and `apparmor=PROFILE`, as in `docker run`."""

import re
from collections.abc import Callable
from pathlib import Path

import msgspec

from covey import limits
from covey.errors import InvalidArgument
from covey.io.text_files import decode_text, read_bytes
from covey.model.containers.seccomp import parse_profile

from .pairs import flag

_OPTION = re.compile(r"([^=:]*)(?:[=:](.*))?", re.DOTALL)
_DEFAULT = ("default", "builtin")


def security_option(text: str, read: Callable[[str], str] | None = None) -> dict[str, bool | str]:
    """Return the fields of `ContainerSpec` that the option sets. `read` returns the text of a seccomp profile's file."""
    found = _OPTION.fullmatch(text)
    name, value = (found[1], found[2]) if found else (text, None)
    if name == "no-new-privileges":
        return {"no_new_privileges": flag(name, value, text)}
    if name in ("seccomp", "apparmor") and not value:
        raise InvalidArgument(f"{text!r} has no value; write {name}=unconfined, or name a profile")
    match name, value:
        case "seccomp", "unconfined":
            return {"seccomp_unconfined": True, "seccomp_profile": ""}
        case "seccomp", str(file):
            profile = "" if file in _DEFAULT else _profile((read or _read_file)(file))
            return {"seccomp_unconfined": False, "seccomp_profile": profile}
        case "apparmor", str(profile):
            return {"apparmor_profile": "" if profile in _DEFAULT else profile}
        case "label", _:
            raise InvalidArgument(f"{text!r}: SELinux labels are not supported; leave it out")
        case _:
            raise InvalidArgument(f"{text!r} is not supported; use no-new-privileges, seccomp= or apparmor=")


def _read_file(file: str) -> str:
    try:
        return decode_text(read_bytes(Path(file), limits.text_file_bytes_max), file)
    except OSError as error:
        raise InvalidArgument(f"the seccomp profile {file} cannot be read: {error}; check the path") from None


def _profile(text: str) -> str:
    parse_profile(text)
    return msgspec.json.format(text, indent=-1)
