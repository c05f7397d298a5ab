"""The public surface, one item a line: `surface.txt` beside this folder.

    python -m tests.compat.surface           add what is new to the list; fail if an item is gone
    python -m tests.compat.surface --check   change nothing; fail if the list is not what the code offers

What the user docs show is public: every command, flag and setting, the RPCs that users may call (`messages`), and the
Python names of the client's page (`python_api`), with the types that these take and return.

Programs that follow the docs of the last release must keep working, so nothing here removes an item. A required flag may
become optional. Take lines out by hand if no release had them, or if users gain and the upgrade notes have the step.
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


def demands(listed: Iterable[str], now: Iterable[str]) -> list[str]:
    """Return new arguments without a default, of what was there before: whoever calls it does not give them."""
    subjects = {line.partition(" ")[2] for line in listed}
    matches = (_TAKES.fullmatch(line) for line in sorted(set(now) - set(listed)))
    return [match.string for match in matches if match and match["subject"] in subjects]


def main(check: bool) -> int:
    """Compare the list with the code, and add to it unless this is only a check."""
    listed = set(LIST.read_text().splitlines()) if LIST.exists() else set[str]()
    now = {
        *commands.items(),
        *answers.items(),
        *messages.items(),
        *python_api.items(python_api.section()),
    }
    gone = sorted(each for each in listed - now if each.removesuffix(", required") not in now)
    new, demanded = sorted(now - listed), demands(listed, now)
    if gone or demanded:
        print(
            "\n".join(
                [*(f"gone: {line}" for line in gone), *(f"new and required: {line}" for line in demanded)]
            )
        )
        print("Programs use this: keep the old name working, and add the better one beside it.")
        print(
            "If no release had it, or the upgrade notes have the step, take its lines out of surface.txt by hand."
        )
        return 1
    if new and check:
        print("\n".join(f"new: {line}" for line in new))
        print("Run `make docs`: it adds this to tests/compat/surface.txt, and the next release offers it.")
        return 1
    if new:
        LIST.write_text("".join(f"{line}\n" for line in sorted(now)))
    return 0


if __name__ == "__main__":
    sys.exit(main("--check" in sys.argv))
