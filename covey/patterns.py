"""Regular expressions that users write. RE2 matches them, as in Docker, so the time is linear in the text.

Python's `re` can need hours for `^([A-Z]+_?)+_TAG$`, and holds the GIL meanwhile. So it never matches such a pattern.

Stored services can have patterns in Python's syntax. Its usual forms are understood: `\\Z`, `{,3}`, and `^(?!SECRET_)`.
"""

import re
from collections.abc import Callable
from functools import lru_cache
from typing import Any

from covey.errors import InvalidArgument

_MEMORY_BYTES_MAX = 1 << 20  # of one pattern, with the states that matching caches
_INSTRUCTIONS_MAX = 4_000  # the time is linear in them, too; all letters of Unicode (\pL) need 1,200

_GROUP = r"\((?:[^()\\]|\\.)*+\)"
_EXCLUSION = re.compile(rf"\^\(\?!((?:[^()\\]|\\.|{_GROUP})*+)\)((?:[^()|\\]|\\.|{_GROUP})*+)")
_ESCAPE_OR_REPEAT = re.compile(r"\\.|\{,(?=[0-9]+\})")
_IN_RE2 = {r"\Z": r"\z", "{,": "{0,"}


def searcher(pattern: str) -> Callable[[str], bool]:
    """Return a function that says whether the pattern is found in a text. Raises `InvalidArgument` with the reason."""
    wanted, excluded = pattern, None
    if parts := _EXCLUSION.fullmatch(pattern):
        wanted, excluded = f"^{parts[2]}", _compiled(f"^(?:{parts[1]})")
    compiled = _compiled(wanted)

    def is_found(text: str) -> bool:
        data = text.encode(errors="replace")
        return bool(compiled.search(data)) and not (excluded and excluded.search(data))

    return is_found


def _compiled(pattern: str) -> Any:
    if isinstance(found := _compiled_or_fault(pattern), str):
        raise InvalidArgument(found)
    return found


@lru_cache(maxsize=128)
def _compiled_or_fault(pattern: str) -> Any:
    import re2  # here, because it takes 4 ms, and most processes never need it

    options = re2.Options()
    options.log_errors, options.never_capture, options.max_mem = False, True, _MEMORY_BYTES_MAX
    translated = _ESCAPE_OR_REPEAT.sub(lambda found: _IN_RE2.get(found[0], found[0]), pattern)
    try:
        compiled = re2.compile(translated.encode(errors="replace"), options)
    except re2.error as error:
        reason = error.args[0]
        return reason.decode(errors="replace") if isinstance(reason, bytes) else str(reason)
    return compiled if compiled.programsize <= _INSTRUCTIONS_MAX else "pattern too large"
