"""Signals as people and images write them."""

import re

from covey.errors import InvalidArgument

# The numbers of Linux, where containers run. The module `signal` has those of this machine, which may be a Mac.
_NAMES = (
    "HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT CHLD CONT STOP TSTP TTIN TTOU URG "
    "XCPU XFSZ VTALRM PROF WINCH IO PWR SYS"
)
_NUMBERS = {name: number for number, name in enumerate(_NAMES.split(), 1)} | {"IOT": 6, "CLD": 17, "POLL": 29}
_RTMIN, _RTMAX = 34, 64  # glibc's SIGRTMIN and SIGRTMAX, see signal(7)
_REAL_TIME = re.compile(r"RTM(IN|AX)([+-][0-9]{1,2})?")


def signal_number(text: str) -> int:
    """Return the number of a stop signal: `SIGQUIT`, `quit`, `3`, `SIGRTMIN+3`. Empty means SIGTERM."""
    name = text.strip().upper().removeprefix("SIG") or "TERM"
    if name.isascii() and name.isdecimal() and len(name) < 4 and 1 <= int(name) <= _RTMAX:
        return int(name)
    if match := _REAL_TIME.fullmatch(name):
        number = (_RTMIN if match[1] == "IN" else _RTMAX) + int(match[2] or 0)
        if _RTMIN <= number <= _RTMAX:
            return number
    elif name in _NUMBERS:
        return _NUMBERS[name]
    raise InvalidArgument(
        f"stop-signal: {text!r} is not a signal; write one like SIGTERM, TERM, 15 or SIGRTMIN+3"
    )
