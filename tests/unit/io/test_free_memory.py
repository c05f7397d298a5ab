"""A process gives back what its threads have freed, between blocks that are in use and after the last one."""

import subprocess
import sys

import pytest

PROGRAM = """
import re, sys, threading, time
from covey.io import free_memory

def resident_mib():
    return int(re.search(r"RssAnon:\\s+(\\d+)", open("/proc/self/status").read())[1]) / 1024

def work():
    bytes(30 << 20)  # from now on, glibc keeps twice as much at the end of a heap
    blocks = [b"x" * 65_536 for _ in range(800)]
    kept.extend(blocks[9::10] if sys.argv[1] == "between" else ())

free_memory.TRIM_PERIOD_S = 0.01
free_memory.keep_trimming()
before, kept = resident_mib(), []
thread = threading.Thread(target=work)
thread.start()
thread.join()
while resident_mib() > before + 15:
    time.sleep(0.01)
"""


@pytest.mark.parametrize("where", ["between", "after"])
def test_freed_memory_goes_back_to_the_host(where: str) -> None:
    subprocess.run([sys.executable, "-c", PROGRAM, where], check=True, timeout=30)
