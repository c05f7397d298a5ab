"""The texts of notifications. They are plain, short enough for chat services, and never have a problem's `detail`."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime

from msgspec import Struct

from covey import limits
from covey.model.names import listed
from covey.model.problem import ClusterProblem, ProblemSeverity
from covey.model.quantity import age

from .news import Notice

_TITLE_CHARS = 150
_TEXT_CHARS = 700
_KINDS = {
    ProblemSeverity.CRITICAL: "failure",
    ProblemSeverity.WARNING: "warning",
    ProblemSeverity.ADVICE: "info",
}
_MORE = "And {} more; `covey cluster status` lists the problems."
# What chat services take for a mention (@everyone, <!channel>), for markup, or for a link with another text.
_MARKUP = str.maketrans({"@": "(at)", "<": "\N{SINGLE LEFT-POINTING ANGLE QUOTATION MARK}"})


class Message(Struct, frozen=True):
    """`kind` is one of Apprise's: failure, warning, success or info. Some services show it as a colour."""

    title: str = ""
    body: str = ""
    kind: str = "info"


def news_message(
    news: Notice, consequences: Mapping[str, Sequence[ClusterProblem]], cluster_id: str, now_ns: int
) -> Message:
    """Write one message. Problems that have no room for cause and remedy get their title, and then only a count."""
    groups = (("", news.begun), ("Now critical: ", news.worse), ("Still: ", news.lasting))
    told = [(prefix, each) for prefix, group in groups for each in group]
    titles = [_plain(prefix + each.title, _TITLE_CHARS) for prefix, each in told]
    entries = [
        "\n".join((f"{title} ({_state(each, now_ns)})", *_explained(each, consequences.get(each.key, ()))))
        for title, (_, each) in zip(titles, told, strict=True)
    ]
    titles += [_plain(f"Resolved: {each.title}", _TITLE_CHARS) for each in news.ended]
    severities = {each.severity for _, each in told}
    kind = next((kind for severity, kind in _KINDS.items() if severity in severities), "success")
    title = titles[0] + (f", and {len(titles) - 1} more" if titles[1:] else "")
    return Message(_titled(cluster_id, title), _fitted(titles, entries), kind)


def trial_message(cluster_id: str) -> Message:
    """Write the message of `covey cluster test-notifications`."""
    return Message(
        _titled(cluster_id, "Test"), f"This is a test. The problems of cluster {cluster_id} are sent here."
    )


def recovery_message(cluster_id: str, failing_since_ns: int) -> Message:
    """Write what a receiver gets after failures, if there is no news any more."""
    since = datetime.fromtimestamp(failing_since_ns // 10**9, UTC)
    return Message(
        _titled(cluster_id, "Notifications are being delivered again"),
        f"Deliveries to this receiver have failed since {since:%Y-%m-%d %H:%M} UTC. "
        "Problems that began and ended meanwhile were not sent.",
    )


def _titled(cluster_id: str, title: str) -> str:
    return f"Covey {cluster_id[:6]}: {title}"


def _state(problem: ClusterProblem, now_ns: int) -> str:
    is_known = 0 < problem.began_at_ns < now_ns
    return problem.severity + (f", for {age((now_ns - problem.began_at_ns) / 1e9)}" if is_known else "")


def _explained(problem: ClusterProblem, consequences: Sequence[ClusterProblem]) -> Iterator[str]:
    if problem.cause:
        yield _plain(problem.cause, _TEXT_CHARS)
    if problem.remedy:
        yield _plain(f"What to do: {problem.remedy}", _TEXT_CHARS // 2)
    if consequences:
        yield _plain(f"As a result: {listed([each.title for each in consequences])}", _TEXT_CHARS // 2)


def _fitted(titles: Sequence[str], entries: Sequence[str]) -> str:
    """The first entry has room in any case. The others are only written out while all later titles still fit."""
    room = limits.notify_body_chars_max - len(_MORE) - 10
    parts, rest = list[str](), sum(len(title) + 2 for title in titles)
    for index, title in enumerate(titles):
        rest -= len(title) + 2
        has_room = index < len(entries) and (not index or len(entries[index]) + 2 + rest <= room)
        part = entries[index] if has_room else title
        if (room := room - len(part) - 2) < 0:
            return "\n\n".join((*parts, _MORE.format(len(titles) - index)))
        parts.append(part)
    return "\n\n".join(parts)


def _plain(text: str, chars_max: int) -> str:
    """Return one line that mentions nobody, whatever the names in it are."""
    text = "".join(char if char.isprintable() else " " for char in text[: chars_max + 1])
    text = text.translate(_MARKUP).replace("](", "] (")
    return text if len(text) <= chars_max else text[: chars_max - 3] + "..."
