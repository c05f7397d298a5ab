"""Has a host build the Debian package from the source that this command carries."""

import asyncio
import re
from asyncio.subprocess import PIPE
from collections import deque
from contextlib import suppress
from pathlib import Path

from click import echo

from covey import limits
from covey.errors import FailedPrecondition
from covey.io.waiting import cancel_and_wait
from covey.model.quantity import memory_size

from .remote_host import PATIENTLY, RemoteHost, run_script, script_result, started_script

_NO_DOWNLOAD = 69  # of deploy/deb/build.sh
_KILLED = 137
_MARK = b"\ncovey:package\n"
_STEP = re.compile(r"\[\d/\d\] [ -~]+")
_RETRY = re.compile(r"WARNING: Retrying \(Retry\(total=[1-9]")  # pip's last try says the same
_WRONG_HASH = re.compile(r"(?m)^ +Got +[0-9a-f]{64}$")  # the end of a report that may be long
_ERROR_LINES, _LINE_BYTES, _READ_BYTES = 8, 500, 1 << 16
_INSTEAD = "or give --package FILE, which `make deb` builds on another machine"

_ROOM = """
echo
echo "covey:memory=$(sed -n 's/^MemAvailable: *\\([0-9]*\\) kB/\\1/p' /proc/meminfo)"
echo "covey:disk=$(df -k --output=avail /var/tmp | sed 1d)"
"""
# systemd-run waits for a unit through D-Bus.
_TOOLS = f"""
/usr/bin/python3 -c 'import ensurepip, tomllib' 2>/dev/null && [ -e /etc/ssl/certs/ca-certificates.crt ] &&
    [ -S /run/dbus/system_bus_socket ] && exit
{PATIENTLY}
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
patiently "$folder/update" timeout 120 apt-get -qq update
patiently "$folder/log" apt-get -qy --no-remove --no-install-recommends -o Dpkg::Use-Pty=0 \\
    -o Dpkg::Options::=--force-confold satisfy 'python3-venv (>= 3.11), ca-certificates, dbus-system-bus | dbus' &&
    systemctl start dbus >>"$folder/log" 2>&1 && exit
tail -n 3 "$folder/update" >&2
tail -n 10 "$folder/log" >&2
exit 1
"""
# The unit has a user and a /var/tmp of its own, which systemd removes however the build ends. Its arguments are the
# script, the size of the source and its time. A signal gives the exit code of a failed ssh.
# After a library update, Ubuntu's needrestart restarts each unit that does not refuse it. The source is read by then.
_IN_A_UNIT = f"""
systemd-run --quiet --wait --pipe --collect --unit "covey-build-$$" --description "Build of Covey's package" \\
    -p DynamicUser=yes -p PrivateTmp=yes -p ExecPaths=/var/tmp -p EnvironmentFile=-/etc/environment \\
    -p OOMScoreAdjust=1000 -p OOMPolicy=continue -p RuntimeMaxSec={limits.host_build_timeout_s:g} \\
    -p RefuseManualStop=yes -- /bin/sh -ec "$1" sh "$2" "$3"
code=$?
exit $((code == 255 ? {_KILLED} : code))
"""
# The command keeps the input open, so its end means that nobody waits for the package any more.
_BUILD = """
cd /var/tmp
mkdir source tmp
export HOME=/var/tmp TMPDIR=/var/tmp/tmp LC_ALL=C.UTF-8 PIP_NO_CACHE_DIR=1
head -c "$1" | tar -xzm -C source
exec 3<&0
{ cat <&3 >/dev/null; kill $$; } &
ARCH= COVEY_DEB_TIME=$2 source/deploy/deb/build.sh dist </dev/null >/dev/null
printf '\\ncovey:package\\n'
cat dist/*.deb
"""


class CannotBuildHere(FailedPrecondition):
    """This host lacks what the build needs. Another one may have it."""


async def build_package(remote: RemoteHost, source: bytes, time_s: int, file: Path) -> None:
    """Build on a host, print the steps, and write the package to `file`. Only the build's tools stay on the host."""
    await _check_room(remote)
    await _install_tools(remote)
    script = _BUILD.replace("$", "$$")  # else systemd would put in its own variables
    said = deque[str](maxlen=_ERROR_LINES)
    async with started_script(
        remote.login,
        [_IN_A_UNIT, script, str(len(source)), str(time_s)],
        PIPE,
        limits.host_build_timeout_s,
    ) as ssh:
        assert ssh.stdin
        assert ssh.stdout
        assert ssh.stderr
        showing = asyncio.create_task(_show_steps(remote, ssh.stderr, said))
        try:
            ssh.stdin.write(source)
            size = await _receive(remote, ssh.stdout, file)
            await showing
            code = await ssh.wait()
        finally:
            await cancel_and_wait(showing)
            if not ssh.stdin.is_closing():
                ssh.stdin.transport.abort()
    done = script_result(remote.login, code, b"", "\n".join(said).encode())
    if done.code == _NO_DOWNLOAD:
        raise _failed_download(remote, done.errors)
    if done.code == _KILLED:
        raise CannotBuildHere(
            f"the build on {remote.login} was killed, probably for lack of memory; free some there, {_INSTEAD}"
        )
    if done.code or not size:
        raise FailedPrecondition(
            f"the build on {remote.login} failed; correct the cause and run this command again, {_INSTEAD}. "
            f"The host said:\n{done.errors or 'nothing; the build was stopped there'}"
        )


def _failed_download(remote: RemoteHost, said: str) -> CannotBuildHere:
    if _WRONG_HASH.search(said):
        return CannotBuildHere(
            f"{remote.login} has downloaded a damaged or altered Python package. Check the package index and the "
            f"proxy that it uses, {_INSTEAD}. pip said:\n{said}"
        )
    return CannotBuildHere(
        f"{remote.login} cannot download the Python packages for its build. Let it reach a package index (it reads "
        f"/etc/environment, and /etc/pip.conf if all users may), {_INSTEAD}. pip said:\n{said}"
    )


async def _check_room(remote: RemoteHost) -> None:
    done = await run_script(remote.login, _ROOM, timeout_s=limits.ssh_login_timeout_s)
    free = {name: int(kib) * 1024 for name, kib in re.findall(r"(?m)^covey:(\w+)= *(\d+)$", done.output)}
    for name, what, needed in (
        ("memory", "memory", limits.host_build_memory_bytes),
        ("disk", "space in /var/tmp", limits.host_build_disk_bytes),
    ):
        if free.get(name, 0) < needed:
            raise CannotBuildHere(
                f"{remote.login} has {memory_size(free.get(name, 0))} of free {what}, and the build of the package "
                f"needs {memory_size(needed)}; free some, {_INSTEAD}"
            )


async def _install_tools(remote: RemoteHost) -> None:
    done = await run_script(remote.login, _TOOLS, timeout_s=limits.host_install_timeout_s)
    if done.code:
        raise CannotBuildHere(
            f"{remote.login} ({remote.system}) cannot install the tools for its build. Covey needs Debian 12, Ubuntu "
            f"24.04 or newer. On those, repair the package sources, {_INSTEAD}. apt said:\n{done.errors}"
        )


async def _receive(remote: RemoteHost, output: asyncio.StreamReader, file: Path) -> int:
    """Write what follows the mark, and return its size. Login scripts may print something before it."""
    try:
        with file.open("wb") as written:
            with suppress(asyncio.IncompleteReadError, asyncio.LimitOverrunError):  # the build has failed
                await output.readuntil(_MARK)
                echo(f"{remote.hostname}: sending the package to this machine")
                while piece := await output.read(_READ_BYTES):
                    if written.tell() > limits.host_build_disk_bytes:
                        raise FailedPrecondition(f"{remote.login} sends more than a package; {_INSTEAD}")
                    written.write(piece)
            while await output.read(_READ_BYTES):
                pass
            return written.tell()
    except OSError as error:
        raise FailedPrecondition(
            f"cannot write the package to {file}: {error.strerror}; make room there, or set TMPDIR"
        ) from error


async def _show_steps(remote: RemoteHost, errors: asyncio.StreamReader, said: deque[str]) -> None:
    """Print the steps of build.sh, and keep the last other lines of the current step."""
    rest = b""
    while piece := await errors.read(_READ_BYTES):
        *lines, rest = (each[:_LINE_BYTES] for each in (rest + piece).split(b"\n"))
        for line in (each.decode(errors="replace") for each in lines):
            if _STEP.fullmatch(line):
                echo(f"{remote.hostname}: {line}")
                said.clear()
            elif not _RETRY.match(line):
                said.append(line)
    said.append(rest.decode(errors="replace"))
