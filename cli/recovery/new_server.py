"""What `covey cluster recover --to` does on the new host, as root: it looks, restores the state, and keeps a record."""

import tempfile
from collections.abc import Sequence

import msgspec
from click import echo

from cli.destination_file import DestinationFile
from cli.hosts.remote_host import ScriptResult, run_script
from covey import limits
from covey.client.remote_address import RemoteAddress
from covey.errors import FailedPrecondition

STATE_DIRECTORY = "/var/lib/covey"
_RECORD = "recovery.json"

_BEGIN = f"""
set -eu
umask 077
state=$1 record=$1/{_RECORD}
shift
"""
# The restore of the state outlasts a command that is interrupted, and has the lock until it ends.
_READ = f"""{_BEGIN}
[ -e "$record" ] || exit 0
text=$(flock "$record" cat "$record")
printf '\\ncovey:%s\\n' "$text"
"""
_WRITE = f"""{_BEGIN}
LC_ALL=C
mkdir -p "$state"
text=$(cat)
[ ${{#text}} = "$1" ] || {{ echo "the connection was lost" >&2; exit 1; }}
printf %s "$text" >"$record.new"
sync "$record.new"
mv "$record.new" "$record"
sync "$state"
"""
_REMOVE = f'{_BEGIN}rm -f "$record"'
# Covey's own folders begin with a dot. Files in them are those of the trash, of snapshots or of standbys.
_FIND_VOLUME = f"""{_BEGIN}
own=$(sed -nE "s/^[[:space:]]*\\"?state-dir\\"?[[:space:]]*=[[:space:]]*[\\"']([^\\"']*).*/\\1/p" \\
    /etc/covey/coveyd.toml 2>/dev/null) || true
volumes=${{own:-$state}}/volumes
[ -d "$volumes" ] || exit 0
cd "$volumes"
found=$(find . -mindepth 1 ! -path ./lost+found '(' ! -type d -o ! -path './.*' ')' -print -quit)
[ -z "$found" ] || printf '\\ncovey:%s\\n' "$volumes/${{found#./}}"
"""
# The secret comes through a pipe, so it is on no disk. The command writes nothing to a connection that may be lost,
# and its standard output has the steps that this one takes next.
_RESTORE = f"""{_BEGIN}
code=0
said=$(cat | flock "$record" covey cluster recover "$@" 2>&1 >/dev/null) || code=$?
printf %s "$said" >&2
exit $code
"""


class RecoveryRecord(msgspec.Struct, frozen=True):
    """An unfinished recovery, which began when the host was empty. A second run goes on from it.

    `destination` and `backup` are as the user gave them. `node_id` is the host's once the state is restored, and
    `old_nodes` are the ids of the others in that state. `restored_ns` has the moment of each restored slot's data.
    """

    destination: str
    backup: str = ""
    node_id: str = ""
    old_nodes: tuple[str, ...] = ()
    restored_ns: dict[str, int] = {}


async def read_record(login: RemoteAddress) -> RecoveryRecord | None:
    """Return the record of a host, if it has one. This waits for a restore of the state that is still running."""
    done = await _run(login, _READ, "read its unfinished recovery", timeout_s=limits.host_install_timeout_s)
    text = _marked(done)
    try:
        return msgspec.json.decode(text, type=RecoveryRecord) if text else None
    except msgspec.DecodeError as error:
        raise FailedPrecondition(
            f"{STATE_DIRECTORY}/{_RECORD} on {login} is damaged ({error}); remove it, or use another host"
        ) from error


async def write_record(login: RemoteAddress, record: RecoveryRecord) -> None:
    """Replace the record of a host, all or nothing."""
    data = msgspec.json.encode(record)
    await _run(login, _WRITE, "record the recovery", str(len(data)), given=data)


async def remove_record(login: RemoteAddress) -> None:
    """End the recovery: from now on, the host is refused like any other that has a cluster."""
    await _run(login, _REMOVE, "end the recovery")


async def refuse_volumes(login: RemoteAddress) -> None:
    """Raise `FailedPrecondition` if a host has volumes."""
    if found := _marked(await _run(login, _FIND_VOLUME, "look for volumes")):
        raise FailedPrecondition(
            f"{login} has volumes ({found}), which may be newer than any backup; give --to an empty host. To keep these "
            "files, install Covey there, and run `covey cluster recover` there without --to"
        )


async def restore_state(
    login: RemoteAddress, destination: DestinationFile, backup: str, options: Sequence[str]
) -> None:
    """Have the host's own `covey cluster recover` fetch and restore the state, and print its notes."""
    words = [*options, "--", "/dev/stdin", *filter(None, [backup])]
    timeout_s = limits.host_install_timeout_s
    done = await _run(
        login, _RESTORE, "restore the cluster's state", *words, given=destination.data, timeout_s=timeout_s
    )
    if done.errors:
        echo(done.errors, err=True)


async def _run(
    login: RemoteAddress,
    script: str,
    what: str,
    *arguments: str,
    given: bytes = b"",
    timeout_s: float = limits.ssh_login_timeout_s,
) -> ScriptResult:
    with tempfile.TemporaryFile() as file:
        file.write(given)
        file.seek(0)
        done = await run_script(login, script, STATE_DIRECTORY, *arguments, given=file, timeout_s=timeout_s)
    if done.code:
        raise FailedPrecondition(
            f"{login} cannot {what}; correct the cause, and run this command again. The host said:\n{done.errors}"
        )
    return done


def _marked(done: ScriptResult) -> str:
    """Return what a script has printed after its mark. Login scripts may print something, too."""
    return done.output.partition("\ncovey:")[2].strip()
