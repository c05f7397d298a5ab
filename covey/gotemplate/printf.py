"""`printf` with the verbs of Go. What Go would answer with `%!d(string=web)` is a fault that says what to write."""

import json
import re
from collections.abc import Callable, Mapping
from typing import Any

from .syntax import GoTemplateFault
from .values import described, shown

_VERB = re.compile(r"%([-+# 0]*)([0-9]{0,3})(\.[0-9]{0,2})?(.?)", re.DOTALL)
_VERBS = "%v, %s, %q, %d, %x, %f, %t and %%"


def printf(form: Any, *values: Any) -> str:
    """Fill in the verbs of `form`, such as `%-10s`, with the values."""
    if not isinstance(form, str):
        raise GoTemplateFault(
            f'printf takes a string first, but this is {described(form)}; write printf "%v" ...'
        )
    left = list(values)

    def one(found: re.Match[str]) -> str:
        flags, width, precision, verb = found.groups(default="")
        if verb == "%":
            return "%"
        if verb not in _FORMATS:
            raise GoTemplateFault(f"printf does not support {found[0]!r}; valid verbs: {_VERBS}")
        if not left:
            raise GoTemplateFault(f"printf has no value for {found[0]}; write one after the text")
        return _FORMATS[verb](left.pop(0), flags, width, precision, verb)

    text = _VERB.sub(one, form)
    if left:
        raise GoTemplateFault(f"printf has {described(left[0])} left over; write %v for it in the text")
    return text


def _as_text(value: Any, flags: str, width: str, precision: str, verb: str) -> str:
    if verb in "sq" and isinstance(value, bytes):  # such as the data of a config
        value = value.decode(errors="replace")
    if verb == "s" and isinstance(value, bool | int | float):
        raise GoTemplateFault(f"%s takes a string, but this is {shown(value)}; write %v")
    text = _quoted(value) if verb == "q" else shown(value)
    if precision and isinstance(value, float):
        return _as_float(value, flags, width, precision, "g")
    return f"%{flags.replace('0', '')}{width}{precision}s" % text


def _quoted(value: Any) -> str:
    if isinstance(value, str):
        return json.dumps(value, ensure_ascii=False)
    if isinstance(value, list | tuple):
        return "[" + " ".join(map(_quoted, value)) + "]"
    raise GoTemplateFault(f"%q takes a string, but this is {described(value)}; write %v")


def _as_whole(value: Any, flags: str, width: str, precision: str, verb: str) -> str:
    if isinstance(value, str) and verb in "xX":
        digits = value.encode().hex()
        return f"%{flags}{width}s" % (digits.upper() if verb == "X" else digits)
    if not isinstance(value, int) or isinstance(value, bool):
        raise GoTemplateFault(f"%{verb} takes a whole number, but this is {described(value)}; write %v")
    if verb == "b":
        return f"%{flags}{width}s" % format(value, "b")
    return f"%{flags}{width}{precision}{verb}" % value


def _as_float(value: Any, flags: str, width: str, precision: str, verb: str) -> str:
    if not isinstance(value, float):
        raise GoTemplateFault(
            f"%{verb} takes a number with a fraction, but this is {described(value)}; write %v"
        )
    return f"%{flags}{width}{precision}{verb}" % value


def _as_truth(value: Any, flags: str, width: str, precision: str, verb: str) -> str:
    if not isinstance(value, bool):
        raise GoTemplateFault(f"%{verb} takes true or false, but this is {described(value)}; write %v")
    return _as_text(value, flags, width, precision, "v")


_FORMATS: Mapping[str, Callable[[Any, str, str, str, str], str]] = {
    **dict.fromkeys("vsq", _as_text),
    **dict.fromkeys("dxXob", _as_whole),
    **dict.fromkeys("feEgG", _as_float),
    "t": _as_truth,
}
