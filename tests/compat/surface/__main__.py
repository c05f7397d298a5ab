"""The public surface, one item a line: `surface.txt` beside this folder.

    python -m tests.compat.surface           add new commands, RPCs and the like to the list; fail if an item is gone
    python -m tests.compat.surface --check   change nothing; fail if the list is not what the code offers
    python -m tests.compat.surface NAME...   also make these Python names public, such as covey.client.actions.f

Users can reach every command, flag, setting and RPC, so those are added by themselves. A Python module, class, function,
method or constant is public only once it is listed by name. What is part of a listed one is added by itself: its
arguments, fields, members of an enumeration and base classes.

An item that a release offered keeps working in all later ones, so nothing here removes one. A required flag may
become optional. What was added since the last release may still change: take its lines out by hand.
The kinds of lines:

    command, flag, argument, choice    of `covey` and `coveyd`
    environment, exit                  variables that are read, exit codes
    script, entry-points               programs, and the group by which packages add commands to `covey`
    json                               what `--format json` and `inspect` print: command, path of the key, type
    setting                            of coveyd.toml
    rpc, caller, field, enum, wire     of proto/covey/v1; `wire`: types of fields and methods
    python, takes, base                names of the Python API; arguments with place and default; base classes
"""

import re
import sys
from collections.abc import Iterable
from pathlib import Path

from . import answers, commands, messages, python_api

LIST = Path(__file__).parents[1] / "surface.txt"

_TAKES = re.compile(r"takes (?P<subject>.+) (?P<place>\d+|\*) (?P<name>\S+)")
_PYTHON = re.compile(r"(?:python|takes|base) (?P<name>[\w.]+)")


def public(listed: set[str], python: Iterable[tuple[str, str]], names: Iterable[str] = ()) -> set[str]:
    """Return the lines of the Python items, given with their owners, that are listed, named, or part of such an owner."""
    known = {match["name"] for line in listed if (match := _PYTHON.match(line))} | set(names)
    return {line for owner, line in python if owner in known}


def demands(listed: Iterable[str], now: Iterable[str]) -> list[str]:
    """Return new arguments without a default, of what was there before: whoever calls it does not give them."""
    subjects = {line.partition(" ")[2] for line in listed}
    matches = (_TAKES.fullmatch(line) for line in sorted(set(now) - set(listed)))
    return [match.string for match in matches if match and match["subject"] in subjects]


def main(check: bool, names: list[str]) -> int:
    """Compare the list with the code, and add to it unless this is only a check."""
    listed = set(LIST.read_text().splitlines()) if LIST.exists() else set[str]()
    python = public(listed, python_api.items(), names)
    if missing := [name for name in names if f"python {name}" not in python]:
        print(f"not defined in {', '.join(python_api.MODULES)}: {', '.join(missing)}")
        return 1
    now = {*commands.items(), *answers.items(), *messages.items(), *python}
    gone = sorted(each for each in listed - now if each.removesuffix(", required") not in now)
    new, demanded = sorted(now - listed), demands(listed, now)
    if gone or demanded:
        print(
            "\n".join(
                [*(f"gone: {line}" for line in gone), *(f"new and required: {line}" for line in demanded)]
            )
        )
        print("Programs use this: keep the old name working, and add the better one beside it.")
        print("Only what no release had may go: take its lines out of tests/compat/surface.txt by hand.")
        return 1
    if new and check:
        print("\n".join(f"new: {line}" for line in new))
        print("Run `make docs`: it adds this to tests/compat/surface.txt, and it is offered for good.")
        return 1
    if new:
        LIST.write_text("".join(f"{line}\n" for line in sorted(now)))
    return 0


if __name__ == "__main__":
    sys.exit(main("--check" in sys.argv, [each for each in sys.argv[1:] if each != "--check"]))
