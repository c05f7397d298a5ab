"""Operations of autolock: unlocking this host, and following the cluster's unlock key."""

# shell: stops the manager while its log gets a new key, and waits for a file with the unlock key

import asyncio
import logging
import time
from functools import partial

from covey.errors import AlreadyExists, CoveyError, FailedPrecondition
from covey.identity.unlock_keys import parse_unlock_key
from covey.io import host_key
from covey.io.waiting import aligned_s
from covey.model.states import NodeRole

from . import autolock, membership
from .daemon import Daemon

STORED_KEYS_CHECK_S = 2.0  # the file may be on a mount that comes later
PROTECT_RETRY_S = 600.0  # each attempt restarts the manager

log = logging.getLogger(__name__)


async def unlock(daemon: Daemon, text: str) -> None:
    """Unlock this host and start its manager. Raises `AlreadyExists` if it is not locked."""
    if daemon.locked is None:
        raise AlreadyExists("this node is not locked")
    try:
        autolock.unlock(daemon.state, parse_unlock_key(text))
    except CoveyError as error:
        log.warning("this manager stays locked: %s", error)
        raise
    log.info("this manager was unlocked")
    await daemon.resume()


async def watch_stored_keys(daemon: Daemon) -> None:
    """Unlock this host once a stored key opens it, and say when none would, until cancelled."""
    while True:
        await asyncio.sleep(aligned_s(STORED_KEYS_CHECK_S))
        if daemon.under_way:
            continue
        try:
            key, notes = await asyncio.to_thread(_look, daemon)
            if key and daemon.locked is not None and not daemon.under_way:
                await daemon.exclusively("`covey unlock`", partial(unlock, daemon, key))
        except (CoveyError, OSError) as error:
            notes = [str(error)]
        for note in set(notes) - set(daemon.lock_notes):
            log.warning("%s", note)
        daemon.lock_notes = notes


def _look(daemon: Daemon) -> tuple[str, list[str]]:
    """Return the stored key that opens this host, if there is one, and what is wrong with autolock."""
    if daemon.locked is None and not host_key.is_on():
        return "", []
    notes = list[str]()
    if not autolock.is_protected(daemon.state):
        remedy = "unlocking it does that" if daemon.locked else "see the log of coveyd"
        notes.append(f"not all keys of this manager are encrypted yet; {remedy}")
    key, why_not = autolock.find_stored_key(daemon.state, daemon.settings.unlock_key_file)
    if why_not:
        notes.append(f"this manager cannot unlock itself: {why_not}; store what `covey unlock-key -q` prints")
    return key, notes


class KeyFollower:
    """Applies the unlock key that the manager on this host reports."""

    def __init__(self, daemon: Daemon) -> None:
        self._daemon = daemon
        self._failure = ""
        self._retry_at_s = 0.0

    async def follow(self, unlock_key: str) -> None:
        """Encrypt the files for this key, or decrypt them if it is empty."""
        daemon, key = self._daemon, parse_unlock_key(unlock_key) if unlock_key else ""
        if daemon.member is None or daemon.member[1].identity.role is not NodeRole.MANAGER:
            raise FailedPrecondition(daemon.problem or "this host is not a manager")
        if not autolock.follows(daemon.state, key):
            cluster_id = daemon.member[0].cluster_id
            await daemon.exclusively("a change of autolock", lambda: self._change(key, cluster_id))

    async def _change(self, key: str, cluster_id: str) -> None:
        daemon = self._daemon
        if not key:
            autolock.turn_off(daemon.state)
            return
        membership.forget_upgrade_backup(daemon.state)  # it opens without this key
        autolock.set_key(daemon.state, key)
        if not autolock.is_protected(daemon.state):
            await self._protect(cluster_id)
        log.info("this manager has the current unlock key, and needs it after a restart")

    async def _protect(self, cluster_id: str) -> None:
        daemon = self._daemon
        if time.monotonic() < self._retry_at_s:
            raise FailedPrecondition(self._failure)
        log.info("autolock is on: restarting the manager, to encrypt its log with a new key")
        await daemon.processes.stop_all(leave=sorted(daemon.processes.wanted - {"manager"}))
        try:
            await asyncio.to_thread(autolock.protect, daemon.state, cluster_id)
        except (CoveyError, OSError) as error:
            self._failure = f"cannot encrypt the files of this manager: {error}"
            self._retry_at_s = time.monotonic() + PROTECT_RETRY_S
            raise FailedPrecondition(self._failure) from error
        finally:
            daemon.start_processes()
