"""A command that runs for long frees its garbage."""

import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[3]
COMMAND = """
import weakref
from cli import __main__, app

class Connection:
    pass

async def serve():
    left = weakref.WeakSet()
    for _ in range(20_000):
        connection = Connection()
        connection.cycle = connection
        left.add(connection)
    print(len(left))

app.run_command = lambda _: app.run(serve)
__main__.main()
"""


def test_cycles_do_not_pile_up_while_a_command_works() -> None:
    left = subprocess.run([sys.executable, "-c", COMMAND], capture_output=True, check=True, timeout=60).stdout
    assert int(left) < 5_000


def test_whoever_starts_the_event_loop_of_a_command_resumes_collections() -> None:
    files = [*ROOT.glob("cli/**/*.py"), *ROOT.glob("gateway/dashboard/**/*.py")]
    starters = [each for each in files if "asyncio.run(" in each.read_text()]
    assert starters
    assert [each for each in starters if "resume_collections()" not in each.read_text()] == []
