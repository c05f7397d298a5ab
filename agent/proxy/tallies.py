"""The rules of HAProxy's configuration that count what its backends do not: refusals, and response times. Pure.

A stick table has an entry for each backend and thread, because adding to a sum is not atomic.
"""

import re
from collections import defaultdict

from covey import limits

TALLIES = "tallies"
WRAP = 2**32
_THREADS_MAX = 256

TALLY_TABLE = (
    f"backend {TALLIES}\n    stick-table type string len 16 size {limits.routes_max * _THREADS_MAX} "
    "store gpt0,gpc0,gpc1\n\n"
)


def _timing(rule: str, when: str = "") -> str:
    """Rules that add the time for which a request has waited, unless the clock was set back."""
    is_timed = "{ var(txn.waited_ms) -m int ge 0 }"
    return f"""\
    {rule} set-var(txn.waited_ms) date(0,ms),sub(txn.sent_ms){when}
    {rule} sc-set-gpt0(1) sc_get_gpt0(1),add(txn.waited_ms) if {is_timed}
    {rule} sc-inc-gpc1(1) if {is_timed}
"""


TALLY_RULES = f"""\
    http-request set-var(txn.thread) thread
    http-request track-sc1 var(txn.route),field(1,:),concat(/,txn.thread) table {TALLIES}
    http-after-response set-var(txn.refused) sc_inc_gpc0(1) if !{{ var(txn.sent_ms) -m found }} {{ status ge 400 }}
.if version_before(2.8)
{_timing("http-response")}.else
{_timing("http-after-response", " if { srv_id -m found }")}.endif
"""
"""These follow the lookup of the route. A request that goes to a task gets `txn.sent_ms`."""

UNANSWERED_RULES = _timing("tcp-response content")
"""For a request whose wait ends without an answer. Before 2.8, `http-after-response` cannot add."""

_ENTRY = re.compile(r"key=(r\d+)/\d+ .*?gpt0=(\d+) gpc0=(\d+) gpc1=(\d+)")


def parse_tallies(answer: str) -> dict[str, tuple[int, ...]]:
    """Parse `show table`: by backend, the refused requests, those that waited for a task, and their milliseconds."""
    rows = defaultdict[str, list[tuple[int, int, int]]](list)
    for backend, ms, refused, answers in _ENTRY.findall(answer):
        rows[backend].append((int(refused), int(answers), int(ms)))
    return {
        backend: tuple(sum(column) % WRAP for column in zip(*each, strict=True))
        for backend, each in rows.items()
    }
