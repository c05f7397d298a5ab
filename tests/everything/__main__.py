"""`make everything` and `make nightly`: runs their parts with a new seed, and prints a table of the results."""

import argparse
import secrets
import signal
import sys
from pathlib import Path

from tests.everything import parts
from tests.everything.run import Run

RUNS = {"everything": parts.everything, "nightly": parts.nightly}
_SEED_MAX = 1_000_000_000  # libFuzzer takes 32 bits, and 0 to mean none


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("run", choices=RUNS)
    name = parser.parse_args().run
    signal.signal(signal.SIGINT, signal.default_int_handler)  # in the background of a script, it is ignored
    stages = RUNS[name](1 + secrets.randbelow(_SEED_MAX))
    return 0 if Run(Path.cwd(), Path("build", name)).run(stages) else 1


if __name__ == "__main__":
    sys.exit(main())
