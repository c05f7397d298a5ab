"""Runs `sender`, and puts its codes into words. Apprise takes 50 MB, and blocks; so the manager never imports it."""

import importlib
import importlib.util
import signal
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

import msgspec

from covey import limits
from covey.errors import Unavailable
from covey.io import process
from covey.io.web_environment import web_environment

from ..messages import Message
from ..notifier import DeliveryResult
from ..receivers import Receiver

INSTALL_APPRISE = f"{sys.executable} -m pip install apprise"
TOTAL_S = 120
IN_CALL_S = 25  # below `limits.rpc_timeout_s`

_SENDER = Path(__file__).with_name("sender.py")
_WORDS = {
    "": "",
    "missing": f"Apprise is not installed on the leader; install it on all managers: {INSTALL_APPRISE}",
    "unknown": "Apprise does not support this URL, a part of it is missing, or its service needs another package; see "
    "https://appriseit.com/services/ (a webhook is json://HOST/PATH, or jsons:// with TLS)",
    "local": "it names a program, file or socket of the manager's host; only receivers on the network are allowed",
    "login": "the mail server refuses the login",
    "mail": "the mail server refuses the message or its sender",
    "recipient": "the mail server refuses a recipient with status {}",
    "http": "it answers with HTTP status {}",
    "redirect": "it answers with a redirect (HTTP status {}), which notifications do not follow; use the final address",
    "tls": "TLS fails: the server has none, or the manager's host does not trust its certificate",
    "name": "the name of its host cannot be resolved",
    "timeout": "it does not answer in time",
    "refused": "its host refuses the connection",
    "connection": "the connection fails",
    "failed": "Apprise reports a failure, as it does for a URL without a recipient",
}


class _Progress:
    """Tells a process that computes from one that waits."""

    def __init__(self) -> None:
        self._ticks = ["0", "0"]

    def advances(self, pid: int, _stderr: bytes) -> bool:
        before = self._ticks
        with suppress(OSError):  # it has just ended
            self._ticks = process.stat_after_name(pid)[11:13]
        return self._ticks != before


def lacks_apprise() -> bool:
    """Tell whether the package is missing. It can be installed while the manager runs."""
    importlib.invalidate_caches()
    return importlib.util.find_spec("apprise") is None


async def deliver(
    receiver: Receiver, message: Message, timeout_s: float = limits.notify_timeout_s, total_s: int = TOTAL_S
) -> DeliveryResult:
    """Send a message, or call a heartbeat.

    `timeout_s` is for waiting. On an overloaded host, loading Apprise alone takes longer; `total_s` bounds that too.
    """
    try:
        (result,) = await _run([receiver], message, timeout_s, total_s)
    except process.ProcessTimeout:
        return DeliveryResult(_WORDS["timeout"])
    except Unavailable as failure:
        return DeliveryResult(str(failure))
    return result


async def find_faults(receivers: Sequence[Receiver]) -> list[str]:
    """Name the receivers that Apprise cannot use, and say why. Nothing is sent. Raises `Unavailable`."""
    asked = [each for each in receivers if not each.is_heartbeat]
    results = await _run(asked, None, limits.notify_timeout_s, IN_CALL_S) if asked else []
    return [f"{each.name}: {got.error}" for each, got in zip(asked, results, strict=True) if got.error]


async def _run(
    receivers: Sequence[Receiver], message: Message | None, timeout_s: float, total_s: int
) -> list[DeliveryResult]:
    request = {
        "urls": [each.url for each in receivers],
        "is_heartbeat": receivers[0].is_heartbeat,
        "message": message,
        "timeout_s": timeout_s,
        "total_s": total_s,
    }
    argv = [sys.executable, "-P", "-B", str(_SENDER)]
    result = await process.run(
        argv,
        timeout_s=timeout_s,
        env=web_environment(),
        advances=_Progress().advances,
        stdin=msgspec.json.encode(request),
    )
    if result.code == -signal.SIGALRM:
        raise process.ProcessTimeout(
            f"the process that sends notifications did not finish within {total_s} s", b""
        )
    if result.code:  # its traceback may quote a URL
        raise Unavailable(f"the process that sends notifications exited with code {result.code}")
    return [_result_of(code) for code in msgspec.json.decode(result.stdout, type=list[str])]


def _result_of(code: str) -> DeliveryResult:
    is_partial = code.startswith("partly ")
    kind, _, status = code.removeprefix("partly ").partition(" ")
    words = _WORDS[kind].format(int(status)) if status else _WORDS[kind]
    return DeliveryResult(
        f"only some of its recipients received it: {words}" if is_partial else words, is_partial
    )
