"""The agent gives back what it has freed, also between blocks that are in use."""

import subprocess
import sys

PROGRAM = """
import re, time
from agent import free_memory

def resident_mib():
    return int(re.search(r"RssAnon:\\s+(\\d+)", open("/proc/self/status").read())[1]) / 1024

blocks = [b"x" * 65_536 for _ in range(1_000)]
kept = blocks[9::10]
del blocks
before = resident_mib()
free_memory.TRIM_PERIOD_S = 0.01
free_memory.keep_trimming()
while resident_mib() > before - 40:
    time.sleep(0.01)
"""


def test_freed_memory_goes_back_to_the_host() -> None:
    subprocess.run([sys.executable, "-c", PROGRAM], check=True, timeout=60)
