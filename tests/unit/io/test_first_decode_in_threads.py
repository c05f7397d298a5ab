"""The agent's threads decode files of the same type, and may all be the first to do so. msgspec 0.22 crashed then."""

import subprocess
import sys

PROGRAM = """
import sys
from concurrent.futures import ThreadPoolExecutor
from threading import Barrier

import msgspec

def decode(kind):
    together.wait()
    return msgspec.json.decode(b'{"sizes": [1], "inner": {"names": []}}', type=kind).sizes

sys.setswitchinterval(1e-6)
together = Barrier(3, timeout=60)
with ThreadPoolExecutor(3) as pool:
    for _ in range(1000):
        inner = msgspec.defstruct("Inner", [("names", list[str] | None)])
        outer = msgspec.defstruct("Outer", [("inner", inner), ("sizes", tuple[int, ...])])
        assert list(pool.map(decode, [outer] * 3)) == [(1,)] * 3
"""


def test_threads_may_decode_a_new_type_at_once() -> None:
    subprocess.run([sys.executable, "-c", PROGRAM], check=True, timeout=120)
