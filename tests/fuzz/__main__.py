"""Runs one target in the sandbox, as root.

python -m tests.fuzz NAME coverage SECONDS    fuzz it with atheris
python -m tests.fuzz NAME growth SECONDS      repeat parts of its seeds and its corpus
python -m tests.fuzz NAME replay FILE         give it one input

`make fuzz` runs the first two for each target: coverage for `COVEY_FUZZ_SECONDS` (600), and growth for a fifth of that.
`COVEY_E2E_SEED` sets the seed. A fault is an error by which the target does not refuse input, 30 s for one input, 1 GiB
of memory, or over nine times the processor time for four times the size.

Targets have no network, and write only to a small tmpfs and to `build/fuzz/NAME`. That folder has the corpus, from
which the next run goes on, and the input of a fault. `make test` runs each target on its seeds, without atheris.
"""

import faulthandler
import logging
import os
import secrets
import sys
import time
from hashlib import sha1
from pathlib import Path
from random import Random

from . import growth, sandbox
from .campaign import folder_of
from .target import NAMES, load

INPUT_BYTES_MAX = 16_384
INPUT_TIMEOUT_S = 30  # instrumented code is ten times as slow, and a template may work for a second or two
MEMORY_MIB_MAX = 1_024
SEED = int(os.environ.get("COVEY_E2E_SEED") or 1 + secrets.randbelow(1 << 31))


def by_coverage(name: str, folder: Path, seconds: int) -> None:
    import atheris  # only `make fuzz` installs it

    with atheris.instrument_imports(include=["covey", "agent", "gateway"], exclude=["covey.v1"]):
        target = load(name)
    for seed in target.seeds():
        (folder / "corpus" / sha1(seed).hexdigest()).write_bytes(seed)
    escaped = ("".join(f"\\x{byte:02x}" for byte in word) for word in target.words)
    (folder / "words").write_text("".join(f'"{word}"\n' for word in escaped))
    options = {
        "seed": SEED,
        "max_total_time": seconds,
        "max_len": INPUT_BYTES_MAX,
        "len_control": 20,  # longer inputs are tried soon, as Python manages few runs
        "timeout": INPUT_TIMEOUT_S,
        "rss_limit_mb": MEMORY_MIB_MAX,
        "dict": folder / "words",
        "artifact_prefix": f"{folder}/",
    }
    arguments = [name, *(f"-{key}={value}" for key, value in options.items()), str(folder / "corpus")]
    atheris.Setup(arguments, target.accepts)
    atheris.Fuzz()


def by_growth(name: str, folder: Path, seconds: int) -> None:
    target, rng, latest = load(name), Random(SEED), folder / "growth"
    seeds = list(target.seeds())
    corpus = [data for path in (folder / "corpus").iterdir() if (data := path.read_bytes())] or seeds

    def cost_s(data: bytes) -> float:
        latest.write_bytes(data)  # it stays if the process dies
        faulthandler.dump_traceback_later(INPUT_TIMEOUT_S, exit=True)
        return growth.processor_s(target.accepts, data)

    print(f"the input of a fault will be in {latest}", flush=True)
    deadline, count = time.monotonic() + seconds, 0
    while time.monotonic() < deadline:
        repetition = growth.choose(rng.choice(rng.choice((seeds, corpus))), rng)
        if growth.grows_too_fast(cost_s, repetition):
            sys.exit(f"the cost grows faster than the input: {repetition}")
        count += 1
    latest.unlink()
    print(f"Done {count} repetitions in {seconds} second(s)")


def main() -> None:
    if len(sys.argv) != 4 or sys.argv[1] not in NAMES or sys.argv[2] not in ("coverage", "growth", "replay"):
        sys.exit(f"{__doc__}\nNAME is one of {', '.join(NAMES)}")
    name, step, value = sys.argv[1:]
    folder = folder_of(name)
    (folder / "corpus").mkdir(parents=True, exist_ok=True)
    sandbox.enter(folder)
    logging.disable()
    if step == "replay":
        print("accepted" if load(name).accepts(Path(value).read_bytes()) else "refused")
    else:
        print(f"COVEY_E2E_SEED={SEED}", flush=True)
        (by_coverage if step == "coverage" else by_growth)(name, folder, int(value))


main()
