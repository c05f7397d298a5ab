"""Formats the cluster's problems for a terminal."""

from collections.abc import Iterator, Sequence

from covey.model.problem import ClusterProblem
from covey.model.quantity import age
from covey.wording.problems import with_consequences
from covey.wording.text import first_line

_SHOWN = 20
_CONSEQUENCES_SHOWN = 8
_ALL = "`covey cluster status --format json` lists them"


def problem_lines(problems: Sequence[ClusterProblem], unlisted: int, now_ns: int) -> Iterator[str]:
    """Yield the first problems, each with the first of its consequences. `unlisted` more are not among `problems`."""
    causes = with_consequences(problems)
    yield "Problems:"
    for problem, consequences in causes[:_SHOWN]:
        yield from _lines(problem, now_ns, "")
        for each in consequences[:_CONSEQUENCES_SHOWN]:
            yield from _lines(each, now_ns, "  ")
        if more := len(consequences[_CONSEQUENCES_SHOWN:]):
            yield f"  - and {more} more consequences; {_ALL}"
    if more := len(causes[_SHOWN:]) + unlisted:
        yield f"- and {more} more" + ("" if unlisted else f"; {_ALL}")


def _lines(problem: ClusterProblem, now_ns: int, indent: str) -> Iterator[str]:
    lasted = f", for {age(max(now_ns - problem.began_at_ns, 0) / 1e9)}" if problem.began_at_ns else ""
    yield f"{indent}- {problem.title} ({problem.severity}{lasted})"
    yield f"{indent}  {problem.text}"
    if problem.detail and problem.detail not in problem.cause:
        printable = "".join(each if each.isprintable() else " " for each in problem.detail)
        yield f"{indent}  {first_line(printable, keep_end=True)}"
