"""What runs in a container: image, command, health check, restarts and ulimits."""

import re

from covey.errors import InvalidArgument
from covey.model.images import reference
from covey.model.specs import RestartPolicy, Ulimit
from covey.model.states import RestartCondition

_SPACES = " \t\r\n"
_GAP = re.compile(r"(?:[ \t\r\n]|#[^\n]*)*")
_PIECE = re.compile(
    r"""'([^']*)' | "(?P<double>(?:[^"\\]|\\.)*)" | \\(.) | ([^ \t\r\n'"\\]+)""", re.DOTALL | re.VERBOSE
)
_ESCAPED = re.compile(r"\\(.)", re.DOTALL)
_ULIMIT = re.compile(r"(\w+)=(-?\d{1,18})(?::(-?\d{1,18}))?")


def image(text: str) -> str:
    """Check an image reference and return it unchanged."""
    reference.parse(text)
    return text


def command(text: str) -> tuple[str, ...]:
    """Split a command into words as Docker does, which is not quite as a shell does.

    A backslash takes the next character as it is, also in double quotes: `"a\\nb"` is `anb`. `#` begins a comment at
    the start of a word.
    """
    words, at = list[str](), _end_of_gap(text, 0)
    while at < len(text):
        word = list[str]()
        while piece := _PIECE.match(text, at):
            at = piece.end()
            found = piece[piece.lastindex or 0]
            word.append(_ESCAPED.sub(r"\1", found) if piece.lastgroup == "double" else found)
        if text[at : at + 1] not in _SPACES:
            problem = "a quote that is not closed" if text[at] != "\\" else "a backslash at its end"
            raise InvalidArgument(f"{text!r} has {problem}; write \\{text[at]} for the character itself")
        words.append("".join(word))
        at = _end_of_gap(text, at)
    return tuple(words)


def _end_of_gap(text: str, at: int) -> int:
    gap = _GAP.match(text, at)
    return gap.end() if gap else at


def health_test(text: str) -> tuple[str, ...]:
    """Parse the command of a health check, which the container's shell runs."""
    if not text.strip():
        raise InvalidArgument("the check is empty: write a command, or use --no-healthcheck to have none")
    return ("CMD-SHELL", text)


def restart_policy(text: str) -> RestartPolicy | None:
    """Parse `--restart` of `docker run`. None: the task is never restarted."""
    if text == "no":
        return None
    if text in ("always", "unless-stopped"):
        return RestartPolicy(RestartCondition.ANY)
    form = re.fullmatch(r"on-failure(?::([0-9]{1,9}))?", text)
    if form is None:
        raise InvalidArgument(
            f"{text!r} is not a restart policy; use no, on-failure, on-failure:ATTEMPTS, always or unless-stopped"
        )
    return RestartPolicy(RestartCondition.ON_FAILURE, max_attempts=int(form[1] or 0))


def ulimit(text: str) -> Ulimit:
    """Parse `NAME=SOFT` or `NAME=SOFT:HARD`. -1 means unlimited."""
    form = _ULIMIT.fullmatch(text)
    if form is None:
        raise InvalidArgument(f"{text!r} is not a ulimit: write it like nofile=1024 or nofile=1024:4096")
    soft = int(form[2])
    hard = int(form[3]) if form[3] else soft
    if min(soft, hard) < -1 or (hard != -1 and (soft > hard or soft == -1)):
        raise InvalidArgument(f"{text!r}: the soft limit exceeds the hard limit; write SOFT:HARD")
    return Ulimit(form[1].lower().removeprefix("rlimit_"), soft, hard)
