"""The source backs off and waits with covey/statemachine/backoff.py and covey/io/waiting.py, and in no way of its own."""

import ast
import re
from collections.abc import Iterator

import pytest

from tests.support import repository
from tests.support.syntax import parse, walk

HOMES = ("covey/io/waiting.py", "covey/statemachine/backoff.py", "covey/client/change_feed.py")
EXCEPTIONS = {
    "node/local_manager.py: use Poll": "it has a second deadline for a manager that starts slowly",
    "node/manager_client.py: use Poll": "its pauses are random, and grow with the time waited",
}

WORTH_PARSING = re.compile(
    r"sleep\(|Cancelled|suppress\(|Event\(|watch_changes|wait_for|shield|exceptions=|\* 2\b|\b2 ?\*|<<|\*="
)
TIME = r"(?<![\w.])[\w.]*(?:_ms|_s|pause|delay|backoff)\b"
DOUBLES = re.compile(rf"({TIME}) = (min\()?(2 \* \1|\1 \* 2)\b|{TIME} (\*= 2|<<= 1)\b")
GROWS = re.compile(rf"(?i){TIME}.* (<<|\* 2 \*\*) |1 << min\(")
PAUSES = re.compile(r"\b(asyncio|time)\.sleep\((?!0\))")
CLOCK = re.compile(r"monotonic\(\)|(loop(\(\))?|clock)\.time\(\)|now_ms\(\)")
SUPPRESSED = re.compile(
    r"with [\w.]*suppress\(TimeoutError\):\n +async with asyncio\.timeout\(.*\):\n +await .*"
)
CANCELLED = re.compile(
    r"\.cancel\(\)\n *await asyncio\.gather\(.*return_exceptions|\.cancel\(\)\n *with .*suppress\(.*Cancelled"
)
REPLACED = re.compile(
    r"(self\.\w+)\.set\(\)\n *\1( = asyncio\.Event|\.clear)\(\)|(self\.\w+) = \(\3, asyncio\.Event\(\)\)"
)


def has_deadline(loop: ast.While) -> bool:
    """Whether a loop ends by the clock, or by a variable that it sets from the clock."""
    nodes = walk(loop)
    timed = {
        ast.unparse(node.targets[0])
        for node in nodes
        if isinstance(node, ast.Assign) and CLOCK.search(ast.unparse(node.value))
    }
    ends = (ast.Raise, ast.Return, ast.Break)
    tests = [
        loop.test,
        *(node.test for node in nodes if isinstance(node, ast.If) and isinstance(node.body[-1], ends)),
    ]
    compared = [node for test in tests for node in walk(test) if isinstance(node, ast.Compare)]
    return any(CLOCK.search(ast.unparse(each)) or ast.unparse(each.left) in timed for each in compared)


def own_ways(module: ast.Module) -> Iterator[str]:
    """What should be used instead of what a module writes by hand."""
    text = ast.unparse(module)
    if CANCELLED.search(text):
        yield "cancel_and_wait"
    if re.search(r"(asyncio\.|from asyncio import .*)wait_for\b", text):
        yield "asyncio.timeout"
    if re.search(r"(asyncio\.|from asyncio import .*)shield\b", text):
        yield "result_of"
    if REPLACED.search(text):
        yield "Broadcast"
    if DOUBLES.search(text) or (("<<" in text or "2 **" in text) and GROWS.search(text)):
        yield "Backoff"
    for node in walk(module):
        if isinstance(node, ast.With) and SUPPRESSED.fullmatch(ast.unparse(node)):
            yield "within"
        if isinstance(node, ast.While):
            loop = ast.unparse(node)
            if PAUSES.search(loop) and has_deadline(node):
                yield "Poll"
            if ".watch_changes(" in loop:
                yield "follow_changes"


@pytest.mark.parametrize(
    ("source", "ways"),
    [
        ("pause_ms = min(2 * pause_ms, MOST)", ["Backoff"]),
        ("self._retry_s = min(self._retry_s * 2, MOST)", ["Backoff"]),
        ("delay *= 2", ["Backoff"]),
        ("until = now + min(RETRY_MS << min(times, 16), MOST)", ["Backoff"]),
        ("wait = first_s * 2**failures", ["Backoff"]),
        ("objects = min(2 * objects, MOST); mask = 1 << state", []),
        ("while not ready():\n if time.monotonic() > end: raise Late\n time.sleep(1)", ["Poll"]),
        ("while loop.time() < end and not ready():\n await asyncio.sleep(1)", ["Poll"]),
        ("while busy():\n now = time.monotonic()\n if now > end: break\n time.sleep(1)", ["Poll"]),
        ("while True:\n await asyncio.sleep(1)\n check(time.monotonic())", []),
        ("with suppress(TimeoutError):\n async with asyncio.timeout(1):\n  await due.wait()", ["within"]),
        (
            "for task in tasks:\n task.cancel()\nawait asyncio.gather(*tasks, return_exceptions=True)",
            ["cancel_and_wait"],
        ),
        ("task.cancel()\nwith suppress(asyncio.CancelledError):\n await task", ["cancel_and_wait"]),
        ("piece = await asyncio.wait_for(read(), 1)", ["asyncio.timeout"]),
        ("image = await asyncio.shield(pull)", ["result_of"]),
        ("failures = await asyncio.gather(*stops, return_exceptions=True)", []),
        ("self.changed.set()\nself.changed = asyncio.Event()", ["Broadcast"]),
        ("old, self.changed = self.changed, asyncio.Event()", ["Broadcast"]),
        ("while True:\n async for change in cluster.watch_changes(): show(change)", ["follow_changes"]),
    ],
)
def test_a_planted_way_is_found(source: str, ways: list[str]) -> None:
    assert list(own_ways(parse(source))) == ways


def test_the_source_has_no_way_of_its_own() -> None:
    found = {
        f"{name}: use {way}"
        for name in repository.files()
        if re.fullmatch(r"(?!tests/|docs/|covey/v1/).*\.py", name) and name not in HOMES
        if WORTH_PARSING.search(source := (repository.ROOT / name).read_text())
        for way in own_ways(parse(source))
    }
    assert not sorted(found - set(EXCEPTIONS)), "see 'How to wait' in docs/contributing/index.md"
    assert not set(EXCEPTIONS) - found, "take it out of EXCEPTIONS"
