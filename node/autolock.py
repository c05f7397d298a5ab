"""Autolock on this host: which of its files are encrypted with the host key, and `STATE/identity/lock`.

That file has the host key (`covey.io.host_key`), wrapped by the cluster's unlock key. It is written before anything is
encrypted, replaced atomically when the unlock key changes, and removed after everything is decrypted. So wherever coveyd
is killed, the key that the file was last written with opens all there is, and `protect` does what was left.

A manager is locked when coveyd starts, not when only one of its processes restarts. A new unlock key is used only after a
command has printed it, so an interrupted command locks nobody out. A new manager gets the key before it writes any
state. `store.msgpack` is encrypted too, so a manager on etcd that loses it must be demoted and promoted again.

If the unlock key encrypted each file, a rotation would change several, and need both keys after a crash. The host key
stays in memory, because `RUN` may be on a disk. Turning autolock on copies the log under a new key while the manager is
stopped: the old key has been on the disk, and free pages would keep entries under it. Containers keep running on a
locked manager, unlike in Docker, or a restart of coveyd would be an outage.

The node's key is encrypted but not replaced, since its id is derived from it. A rotation keeps the host key, so an old
copy of the disk with its old unlock key also opens newer copies of that disk.
"""

# shell: draws the host key, and notes when it was wrapped

import logging
import os
import secrets
import time
from datetime import UTC, datetime
from pathlib import Path

from covey.errors import Corrupt, InvalidArgument, Unauthenticated
from covey.identity import node_identity
from covey.identity.unlock_keys import WrappedKey, parse_unlock_key
from covey.io import files, host_key, text_files
from covey.model.cluster import bootstrap, store_access

from . import membership

CREDENTIAL = "covey.unlock-key"  # its name for systemd

log = logging.getLogger(__name__)


def is_locked(state: Path) -> bool:
    """Return whether this host needs the unlock key."""
    return _path(state).exists() and not host_key.current()


def unlock(state: Path, unlock_key: str) -> None:
    """Give the host key to all processes. Raises `Unauthenticated` if this unlock key does not open it."""
    wrapped = _load(state)
    if (key := wrapped.unwrap(unlock_key)) is None:
        since = datetime.fromtimestamp(wrapped.since_ns // 1_000_000_000, UTC)
        raise Unauthenticated(
            f"invalid key provided: this manager needs the unlock key that it got on {since:%Y-%m-%d at %H:%M:%S} UTC. "
            "If the key was rotated since, while this manager was down or locked, enter the previous key"
        )
    host_key.publish(key)


def follows(state: Path, unlock_key: str) -> bool:
    """Return whether the files are as this unlock key wants them. An empty one means that autolock is off."""
    if not _path(state).exists():
        return not unlock_key
    return bool(unlock_key) and _opens(state, unlock_key) and is_protected(state)


def set_key(state: Path, unlock_key: str) -> None:
    """Have this unlock key open the host from now on. If none did before, `protect` must follow."""
    exists = _path(state).exists()
    if exists and _opens(state, unlock_key):
        return
    key = host_key.current() if exists else secrets.token_bytes(host_key.KEY_BYTES)
    assert key, "this host is not locked"
    files.make_private_directory(_path(state).parent)
    with host_key.overwriting(_path(state)):
        files.write_atomic(_path(state), WrappedKey.wrap(key, unlock_key, time.time_ns()).encode())
        host_key.publish(key)


def protect(state: Path, cluster_id: str) -> None:
    """Encrypt what is not encrypted yet, and delete what earlier runs left. The manager must not run."""
    from manager.raft.io import rekey

    if not is_protected(state):
        membership.forget_removed_manager(state)
    for path in _secret_files(state):
        files.remove_leftovers(path.parent)
        host_key.rewrite(path)
    rekey.replace_key(state / "manager", cluster_id)


def is_protected(state: Path) -> bool:
    """Return whether every file with a secret is encrypted."""
    from manager.raft.io import rekey

    plain = [path for path in _secret_files(state) if path.exists() and not host_key.is_encrypted(path)]
    return not plain and rekey.is_replaced(state / "manager")


def turn_off(state: Path) -> None:
    """Decrypt the files, so that this host starts without a key."""
    if not _path(state).exists():
        return
    from manager.raft.io.keys import KeyFile

    # The key stays for a process that has just read an encrypted file.
    host_key.publish(host_key.current(), encrypts=False)
    membership.forget_removed_manager(state)
    for path in _secret_files(state):
        host_key.rewrite(path)
    if (key := KeyFile(state / "manager" / "key")).exists and key.is_wrapped:
        key.rewrite()
    files.remove(_path(state))
    log.info("autolock is off on this host")


def prepare(state: Path, unlock_key: str, cluster_id: str = "") -> None:
    """Turn autolock on, or off if the key is empty, before this host writes the files of a new node or manager."""
    if is_locked(state):  # an init, join or restore was killed before this host became a node
        for path in (*_secret_files(state), _path(state)):
            files.remove(path)
    if unlock_key:
        set_key(state, unlock_key)
        protect(state, cluster_id)
    else:
        turn_off(state)


def stored_keys(setting: str) -> tuple[list[str], list[str]]:
    """Read the unlock keys in `unlock-key-file` and in systemd's credential. Also returns what is wrong with those."""
    paths = [Path(setting)] if setting else []
    if (folder := os.environ.get("CREDENTIALS_DIRECTORY")) and (Path(folder) / CREDENTIAL).exists():
        paths.append(Path(folder) / CREDENTIAL)
    keys, problems = list[str](), list[str]()
    for path in paths:
        try:
            lines = [line for line in text_files.read_stored_text(path).splitlines() if line.strip()]
        except InvalidArgument as error:
            problems.append(str(error))
            continue
        if not lines:
            problems.append(f"{path} is empty")
        for line in lines:
            try:
                keys.append(parse_unlock_key(line))
            except InvalidArgument:
                problems.append(f"{path} has a line that is not an unlock key")
    return keys, list(dict.fromkeys(problems))


def find_stored_key(state: Path, setting: str) -> tuple[str, str]:
    """Return the stored key that opens this host, or else why there is none. Both are empty if none is set up."""
    keys, problems = stored_keys(setting)
    wrapped = _load(state)
    if found := next((key for key in keys if wrapped.unwrap(key)), ""):
        return found, ""
    if keys:
        problems.append(f"no key in {setting or f'the credential {CREDENTIAL}'} unlocks this manager")
    return "", "; ".join(problems)


def _secret_files(state: Path) -> tuple[Path, ...]:
    key = node_identity.key_path(membership.identity_dir(state))
    return key, store_access.path_in(state), bootstrap.path_in(state)


def _path(state: Path) -> Path:
    return node_identity.lock_path(membership.identity_dir(state))


def _opens(state: Path, unlock_key: str) -> bool:
    wrapped = WrappedKey.decode(_path(state).read_bytes())
    return wrapped is not None and wrapped.unwrap(unlock_key) is not None and host_key.is_on()


def _load(state: Path) -> WrappedKey:
    if (wrapped := WrappedKey.decode(_path(state).read_bytes())) is None:
        raise Corrupt(
            f"{_path(state)} is damaged, so no key can unlock this manager; restore a copy of "
            "the file, or run `covey leave --force` and join again or restore a backup"
        )
    return wrapped
