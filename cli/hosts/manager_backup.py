"""Keeps the backup from before an upgrade on the managers, which have the cluster's keys anyway."""

import hashlib
import shlex
from asyncio.subprocess import PIPE
from collections.abc import Sequence

from click import echo

from covey import limits
from covey.client.host import DEFAULT_HOST
from covey.errors import FailedPrecondition
from covey.model.names import listed
from covey.model.nodes.node_config import UPGRADE_BACKUP

from .remote_host import RemoteHost, script_result, started_script

_ELSEWHERE = "keep the backup on this machine with --passphrase-file FILE"
_MARK = "covey:file="
# All releases name their state directory in RUN/node.json. The earlier backup stays until the new one is on the disk.
_SAVE = f"""
socket=${{COVEY_HOST:-{DEFAULT_HOST}}}
socket=${{socket#unix://}}
state=$(grep -o '"state_dir": *"[^"]*' "${{socket%/*}}/node.json" | cut -d'"' -f4)
[ -d "$state" ] || {{ echo "its state directory is not known" >&2; exit 1; }}
file=$state/{UPGRADE_BACKUP}
trap 'rm -f "$file.new"' EXIT
trap 'exit 1' HUP INT PIPE TERM
umask 077
cat >"$file.new" || exit
[ "$(sha256sum <"$file.new")" = "$1  -" ] || {{ echo "the copy is not complete" >&2; exit 1; }}
if [ -z "$3" ] || [ ! -e "$file" ] || [ "$(cat "$file.for" 2>/dev/null)" != "$2" ]; then
    sync "$file.new" && mv "$file.new" "$file" && echo "$2" >"$file.for" && sync "$file.for" "$state" || exit
fi
printf '\\n{_MARK}%s\\n' "$file"
grep -o '"listen_address": *"[^"]*' "${{socket%/*}}/node.json" | cut -d'"' -f4
"""


async def keep_on_managers(
    managers: Sequence[RemoteHost], backup: bytes, version: str, *, is_encrypted: bool, is_resumed: bool
) -> None:
    """Replace the earlier backup on each manager, and say how to restore it on the last one.

    If a manager has the `version` already (`is_resumed`), a backup from before that upgrade stays: only it leads back.
    """
    if not managers:
        raise FailedPrecondition(
            f"no manager that can keep the backup is among the logins; add a reachable one, or {_ELSEWHERE}"
        )
    file, listen_address = [await _save(each, backup, version, keeps=is_resumed) for each in managers][-1]
    infos = [await each.info() for each in managers]
    last = infos[-1]
    restore = ["covey", "cluster", "restore", "--advertise-addr", last.advertise_address]
    if last.data_address != last.advertise_address:
        restore += ["--data-path-addr", last.data_address]
    if listen_address not in ("", "0.0.0.0", "::"):  # noqa: S104
        restore += ["--listen-addr", listen_address]
    protection, first = "for root alone", ""
    if is_encrypted:
        protection = "encrypted with the unlock key as its passphrase"
        first = "look that key up while a manager can tell it (`covey unlock-key`), as the restore asks for it. Then "
    earlier = " If an earlier run has made one, that stays." if is_resumed else ""
    echo(f"The cluster is backed up on {listed([each.node_name for each in infos])}, {protection}.{earlier}")
    echo(
        f"To restore it, {first}run `covey leave --force` on each manager, last on {last.node_name}, and then there:\n"
        f"    {shlex.join([*restore, file])}\n"
        "Then join the other managers again. All become new nodes, so choose their volumes (`covey cluster status`)."
    )


async def _save(remote: RemoteHost, backup: bytes, version: str, *, keeps: bool) -> tuple[str, str]:
    """Return the path of the file, and the address at which the manager listens."""
    script = _SAVE, hashlib.sha256(backup).hexdigest(), version, "keep" if keeps else ""
    async with started_script(remote.login, script, PIPE, limits.host_install_timeout_s) as ssh:
        output, errors = await ssh.communicate(backup)
        done = script_result(remote.login, await ssh.wait(), output, errors)
    if done.code:
        raise FailedPrecondition(
            f"{remote.login} cannot keep the backup ({done.errors}); correct that, or {_ELSEWHERE}"
        )
    file, listen_address, *_ = *done.output.rpartition(_MARK)[2].split("\n"), ""
    return file, listen_address
