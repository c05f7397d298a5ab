"""Regenerate the expected output of scenarios: `python -m tests.scenarios.rewrite [FILE...]`; then review the diff."""

import sys
from pathlib import Path

from tests.support.planners.scenario import regenerated, scenarios


def main(names: list[str]) -> None:
    for path in [Path(name) for name in names] or scenarios():
        before = path.read_text()
        after = regenerated(path)
        if after != before:
            path.write_text(after)
            print(f"{path.name} rewritten")


if __name__ == "__main__":
    main(sys.argv[1:])
