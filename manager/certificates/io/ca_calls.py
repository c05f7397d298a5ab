"""Makes the blocking calls to the ACME CA in threads, each with a timeout."""

import asyncio
import sys
import threading
from collections.abc import Callable
from concurrent.futures import Future
from importlib import import_module
from typing import Protocol, TypeVar, cast

from covey import limits
from covey.model.objects import AcmeAccount
from covey.model.route_certificates import AcmeRegistration
from manager.certificates import problems
from manager.certificates.calls import CaAnswer, CaCall, CallFailed

R = TypeVar("R")


class AcmeClient(Protocol):
    """The module `acme_client`."""

    def make_call(self, call: CaCall) -> CaAnswer:
        """Make a call about a certificate."""
        ...

    def register(self, wanted: AcmeRegistration, key_pem: str) -> AcmeAccount | CallFailed:
        """Register an account, or update it."""
        ...


async def call_ca(work: Callable[[AcmeClient], R]) -> R | CallFailed:
    """Run `work` in a daemon thread. After a timeout it is abandoned, and does not delay the manager's exit."""
    done = Future[R | CallFailed]()

    def in_thread() -> None:
        if done.set_running_or_notify_cancel():
            try:
                done.set_result(_with_client(work))
            except Exception as error:  # noqa: BLE001  the caller gets it
                done.set_exception(error)

    threading.Thread(target=in_thread, name="covey-acme", daemon=True).start()
    try:
        async with asyncio.timeout(limits.acme_call_timeout_s):
            return await asyncio.wrap_future(done)
    except TimeoutError:
        return CallFailed(problems.UNREACHABLE, f"no answer within {limits.acme_call_timeout_s:g} s")


def _with_client(work: Callable[[AcmeClient], R]) -> R | CallFailed:
    try:
        client = cast(AcmeClient, import_module("manager.certificates.io.acme_client"))
    except ImportError as error:
        return CallFailed(problems.NO_PACKAGE, f"{error}: {sys.executable} -m pip install acme")
    return work(client)
