"""A host with a login: what it is and has, whether a package fits it, and the installation."""

import asyncio
import shlex
import signal
from asyncio.subprocess import DEVNULL, PIPE, Process
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, fields
from typing import BinaryIO, NamedTuple, Self

from cli.app import print_notes
from covey import limits
from covey.client.daemon import DaemonInfo, connect_daemon
from covey.client.host import Host
from covey.client.remote_address import RemoteAddress
from covey.client.ssh_logins import SSH_FAILED
from covey.client.ssh_tunnel import SUDO_REMEDY, end_ssh, ssh_to
from covey.errors import FailedPrecondition, InvalidArgument, Unavailable

from .package_file import PackageFile, PackageVersion

_NO_SUDO, _IS_NEWER, _APT_IS_BUSY = 77, 78, 79
_ERROR_BYTES_MAX = 2_000
_WAITS_FOR_APT = "covey:waits-for-apt"

_AS_ROOT = f"""
[ "$(id -u)" != 0 ] || exec sh -c "$0" sh "$@"
sudo -n sh -c : </dev/null || exit {_NO_SUDO}
exec sudo -n sh -c "SSH_CONNECTION='$SSH_CONNECTION'; $0" sh "$@"
"""
# Login scripts may print something, so each fact has a mark.
_FACTS = """
exec 2>/dev/null
echo
echo "covey:system=$(. /etc/os-release && echo "$PRETTY_NAME")"
echo "covey:system_id=$(. /etc/os-release && echo "$ID$VERSION_ID" | LC_ALL=C tr -cd 'a-z0-9.')"
echo "covey:hostname=$(uname -n)"
echo "covey:boot_id=$(cat /proc/sys/kernel/random/boot_id)"
echo "covey:ssh_client=${SSH_CONNECTION%% *}"
echo "covey:ssh_address=$(echo "$SSH_CONNECTION" | cut -d' ' -f3)"
echo "covey:architecture=$(command -v apt-get >/dev/null && dpkg --print-architecture)"
echo "covey:package_state=$(dpkg-query --show --showformat='${db:Status-Status}' covey)"
echo "covey:package_version=$(dpkg-query --show --showformat='${Version}' covey)"
echo "covey:unit_state=$(systemctl show --value --property ActiveState coveyd)"
echo "covey:unit_command=$(systemctl show --value --property ExecStart coveyd)"
echo "covey:installation=$(readlink /usr/lib/covey/current)"
echo "covey:program=$(tr '\\0' '\\n' <"/proc/$(systemctl show --value --property MainPID coveyd)/cmdline" | sed 1q)"
echo "covey:forwarding_setting=$(cat /usr/lib/sysctl.d/*.conf /etc/sysctl.d/*.conf /etc/sysctl.conf /etc/ufw/sysctl.conf |
    grep '^ *net.ipv4.ip_forward *=' | tail -n 1 | grep '= *1')"
echo "covey:own_links=$(ip -o address show scope global | tr -s ' ' | cut -d' ' -f2 | sort -u |
    grep -cvE '^(covey|docker|br-|virbr)')"
echo "covey:block_subnet_setting=$(grep -m 1 '^ *block-subnet *=' /etc/covey/coveyd.toml)"
cd /var/lib/covey && [ -e identity/certificate.pem ] || exit 0
echo "covey:stored_cluster_id=$(grep -o '"cluster_id": *"[^"]*' node.json | cut -d'"' -f4)"
"""
# apt itself waits only for dpkg's lock, and not for those of its lists and archives.
PATIENTLY = f"""
patiently() {{
    log=$1 end=$(($(date +%s) + {limits.host_apt_lock_timeout_s})) told=
    shift
    until LC_ALL=C "$@" </dev/null >"$log" 2>&1; do
        grep -q '^E: Could not get lock' "$log" || return 1
        [ "$(date +%s)" -lt $end ] || {{ grep '^E: ' "$log" >&2; exit {_APT_IS_BUSY}; }}
        [ -n "$told" ] || echo {_WAITS_FOR_APT} >&2
        told=yes
        sleep 2
    done
}}
folder=$(mktemp -d /var/tmp/covey.XXXXXX) || exit
trap 'rm -rf "$folder"' EXIT
"""
# A source that fails does not matter if the others have what is needed.
_CHECK_FIT = f"""{PATIENTLY}
patiently "$folder/log" timeout 120 apt-get -qq update
patiently "$folder/check" apt-get -q check  # in the midst of an installation, nothing can be planned
planned=$(apt-get -q --simulate --no-remove --no-install-recommends satisfy "$1" 2>&1) && exit
tail -n 3 "$folder/log" >&2
echo "$planned" | tail -n 10 >&2
exit 1
"""
# Debian starts the services of new packages. apt's log names those packages; a comparison of dpkg's lists would also
# find what another apt has installed meanwhile. The systemd cgroup driver needs D-Bus.
_NEW_UNITS = r"""
known_units() {
    systemctl list-unit-files --no-legend | awk '$2 != "generated" && $2 != "masked" { print $1 }'
    systemctl list-units --no-legend --plain --state=running | awk '{ print $1 }'
}
new_units() {
    sed -n 's/^Unpacking \([^ ]*\) ([^ ]*) \.\.\..*/\1/p' "$folder/log" | grep -vxE 'covey|dbus.*' |
        xargs -r dpkg-query --listfiles |
        sed -nE 's,^(/usr)?/lib/systemd/system/([^/@]+\.(service|socket|timer|path))$,\2,p' | grep -vxFf "$folder/units"
}
"""
# As by deploy/install.sh, Ubuntu gets runc, and another host with cgroup v2 and no runtime gets crun. Else the package's
# dependencies decide.
_RUNTIME = """
added_runtime() {
    ! command -v runc >/dev/null || return
    if grep -qE '^ID(_LIKE)?=.*ubuntu' /etc/os-release; then
        wanted=runc
    else
        [ -e /sys/fs/cgroup/cgroup.controllers ] && ! command -v crun >/dev/null || return
        wanted=crun
    fi
    apt-get --simulate --no-remove install $wanted >/dev/null 2>&1 && echo $wanted
}
"""
# apt writes to a file, so that it finishes if the connection is lost. Routes and backups need what is recommended.
_INSTALL = f"""{PATIENTLY}{_NEW_UNITS}{_RUNTIME}
cat >"$folder/covey.deb" && chmod -R a+rX "$folder" || exit
echo "$1  $folder/covey.deb" | sha256sum --check --status || {{ echo "the copy is not complete" >&2; exit 1; }}
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
options="--install-recommends -o Dpkg::Use-Pty=0 -o Dpkg::Options::=--force-confold"
known_units >"$folder/units"
runtime=$(added_runtime)
patiently "$folder/log" apt-get -qy --no-remove $options install $runtime "$folder/covey.deb"
code=$?
[ -z "$runtime" ] || apt-mark auto $runtime >/dev/null 2>&1  # so that it can go with Covey
unused=$(new_units)
if [ -n "$unused" ] && ! systemctl disable --quiet --now $unused >>"$folder/log" 2>&1; then
    echo "cannot stop the services that came with Covey; run: systemctl disable --now" $unused >>"$folder/log"
    code=1
fi
[ $code != 0 ] || exit 0
tail -n 15 "$folder/log" >&2
exit 1
"""
_COMPARE = f'dpkg --compare-versions "$1" le "$2" || exit {_IS_NEWER}'
_START = "systemctl enable --quiet --now coveyd"
_RESTART = "systemctl restart coveyd"


def parse_login(text: str) -> RemoteAddress:
    """Read `[USER@]HOST[:PORT]`, with or without `ssh://`."""
    try:
        return RemoteAddress.parse(f"ssh://{text.removeprefix('ssh://')}")
    except InvalidArgument:
        raise InvalidArgument(f"{text!r} is not a login; write USER@HOST, or USER@HOST:PORT") from None


@dataclass(frozen=True, slots=True)
class RemoteHost:
    """A host as it was when `inspect` looked at it.

    `system` is for people, and `system_id` as in the version of a package.
    Without apt it has no `architecture`, and without systemd no `unit_state`. `stored_cluster_id` is from the usual
    state directory, which outlasts the package. `installation` is the name of the package's newest folder, and
    `program` the path of what the unit runs, which is in such a folder. `ssh_address` is the host's end of the login, and
    `ssh_client` ours, as the host sees it. The settings are the lines of its files that turn forwarding on, and that set
    `block-subnet`. `own_links` counts those with an address, except the bridges of containers and virtual machines.
    """

    login: RemoteAddress
    system: str = ""
    system_id: str = ""
    hostname: str = ""
    architecture: str = ""
    package_state: str = ""
    package_version: str = ""
    unit_state: str = ""
    unit_command: str = ""
    stored_cluster_id: str = ""
    installation: str = ""
    program: str = ""
    ssh_address: str = ""
    ssh_client: str = ""
    boot_id: str = ""
    forwarding_setting: str = ""
    own_links: str = ""
    block_subnet_setting: str = ""

    @classmethod
    async def inspect(cls, login: RemoteAddress) -> Self:
        """Log in, become root, and look. Nothing is changed."""
        done = await run_script(login, _FACTS, timeout_s=limits.ssh_login_timeout_s)
        lines = (
            line.removeprefix("covey:") for line in done.output.splitlines() if line.startswith("covey:")
        )
        facts = {name: value for name, _, value in (line.partition("=") for line in lines)}
        if done.code or "hostname" not in facts:  # as with the root login of cloud images
            said = done.errors or done.output.strip()
            raise FailedPrecondition(f"{login} cannot run commands; use a login with a shell. Output: {said}")
        return cls(
            login, **{name: facts[name] for name in facts.keys() & {each.name for each in fields(cls)}}
        )

    @property
    def host(self) -> Host:
        """The host as `-H` takes it."""
        return Host.parse(str(self.login))

    @property
    def runs_from_package(self) -> bool:
        """Whether the unit of coveyd starts the package's."""
        return bool(self._version) and "/usr/bin/coveyd" in self.unit_command

    @property
    def is_active(self) -> bool:
        """Whether systemd runs coveyd."""
        return self.unit_state == "active"

    @property
    def _version(self) -> str:
        return "" if self.package_state in ("not-installed", "config-files") else self.package_version

    @property
    def is_half_installed(self) -> bool:
        """Whether an installation of the package has begun, and has not ended."""
        return bool(self._version) and self.package_state != "installed"

    def has(self, package: PackageVersion) -> bool:
        """Return whether this package is completely installed."""
        return (self.package_state, self.package_version) == ("installed", package.version)

    async def has_newer(self, package: PackageVersion) -> bool:
        """Return whether this package would be a downgrade."""
        if not self._version:
            return False
        versions = self._version, package.version
        done = await run_script(self.login, _COMPARE, *versions, timeout_s=limits.ssh_login_timeout_s)
        return done.code == _IS_NEWER

    async def info(self) -> DaemonInfo:
        """Ask its coveyd."""
        async with connect_daemon(self.host) as daemon:
            return await daemon.info()

    async def runs_other_code(self, package: PackageVersion) -> bool:
        """Tell whether coveyd runs, but not this package's. apt restarts nothing if the host's policy-rc.d forbids it."""
        if not self.is_active:
            return False
        if self.installation and self.program:  # two builds may have one version
            return f"/{self.installation}/" not in self.program
        return (await self.info()).version != package.covey_version

    def require_apt_and_systemd(self) -> None:
        """Raise `FailedPrecondition` if no package of Covey can work here."""
        if not self.architecture or not self.unit_state:
            raise FailedPrecondition(
                f"{self.login} ({self.system}) has no {'systemd' if self.architecture else 'apt'}, which the package "
                "needs; use Debian 12, Ubuntu 24.04 or newer, or install Covey there without the package"
            )

    async def choose(self, packages: Sequence[PackageFile]) -> PackageFile:
        """Return the first package that apt can install here. Raises `FailedPrecondition` with the reasons otherwise."""
        self.require_apt_and_systemd()
        reasons = list[str]()
        for package in sorted(packages, key=lambda each: not self.has(each)):
            if not (reason := await self._misfit(package)):
                return package
            reasons.append(f"{package.path.name} {reason}")
        raise FailedPrecondition(
            "\n".join(
                [
                    f"no package is compatible with {self.login} ({self.system}, {self.architecture}):",
                    *reasons,
                ]
            )
        )

    async def _misfit(self, package: PackageFile) -> str:
        if package.architecture != self.architecture:
            return (
                f"is for {package.architecture}; leave out --package, or build one with "
                f"`make deb ARCH={self.architecture}`"
            )
        if self.has(package):
            return ""
        if await self.has_newer(package):
            return f"is older than the host's {self._version}; use that version or a newer one"
        done = await run_script(
            self.login, _CHECK_FIT, package.depends, timeout_s=limits.host_install_timeout_s
        )
        if not done.code:
            return ""
        remedy = "repair the host's package sources"
        if package.system != self.system_id:
            remedy = "leave out --package, so that a host builds one, or run `make deb` on the host's system"
        return f"was built for {package.system}, and apt cannot install what it needs; {remedy}. apt said:\n{done.errors}"

    async def bring_up(self, package: PackageVersion) -> None:
        """Have the coveyd of a package run: do what is left of installing, starting and restarting it."""
        now = self
        if not self.has(package):
            assert isinstance(package, PackageFile)
            await self.install(package)
            now = await self.inspect(self.login)
        if not (self.is_active and now.is_active):
            await self._systemctl(_START)
        if await now.runs_other_code(package):
            await self._systemctl(_RESTART)

    async def install(self, package: PackageFile) -> None:
        """Copy and install the package. That starts coveyd, or restarts it. Other new services are disabled."""
        try:
            file = package.path.open("rb")
        except OSError as error:
            raise FailedPrecondition(f"cannot read {package.path}: {error.strerror}") from error
        with file:
            done = await run_script(
                self.login, _INSTALL, package.digest, given=file, timeout_s=limits.host_install_timeout_s
            )
        if done.code:
            raise FailedPrecondition(
                f"the installation on {self.login} failed; correct the cause, and run this command again. The "
                f"host said:\n{done.errors}"
            )

    async def _systemctl(self, script: str) -> None:
        done = await run_script(self.login, script, timeout_s=limits.processes_start_timeout_s)
        if done.code:
            raise FailedPrecondition(f"coveyd does not start on {self.login}: {done.errors}")


class ScriptResult(NamedTuple):
    """How a script on a host has ended."""

    code: int
    output: str
    errors: str


async def run_script(
    login: RemoteAddress, script: str, *arguments: str, timeout_s: float, given: BinaryIO | None = None
) -> ScriptResult:
    """Run a script as root. Raises an error with the remedy if ssh or sudo fail, or the time is over."""
    async with started_script(login, [script, *arguments], given or DEVNULL, timeout_s) as ssh:
        assert ssh.stdout
        assert ssh.stderr
        output, errors = await asyncio.gather(ssh.stdout.read(), _read_errors(login, ssh.stderr))
        code = await ssh.wait()
    return script_result(login, code, output, errors)


async def _read_errors(login: RemoteAddress, stream: asyncio.StreamReader) -> bytes:
    """Return the end of a script's standard error. If the script waits for another apt, say so at once."""
    errors, mark = b"", f"{_WAITS_FOR_APT}\n".encode()
    while piece := await stream.read(_ERROR_BYTES_MAX):
        errors = errors[-_ERROR_BYTES_MAX:] + piece
        if mark in errors:
            errors = errors.replace(mark, b"")
            print_notes([f"another apt is running on {login}; waiting for it to finish"])
    return errors


@asynccontextmanager
async def started_script(
    login: RemoteAddress, script_and_arguments: Sequence[str], stdin: BinaryIO | int, timeout_s: float
) -> AsyncIterator[Process]:
    """Yield the ssh that runs a script as root. The block is limited to `timeout_s`, and ssh ends with it."""
    command = ssh_to(login, shlex.join(["sh", "-c", _AS_ROOT, *script_and_arguments]))
    try:
        ssh = await asyncio.create_subprocess_exec(*command, stdin=stdin, stdout=PIPE, stderr=PIPE)
    except OSError as error:
        raise Unavailable(f"{login}: cannot run ssh: {error.strerror}; install an ssh client") from error
    try:
        async with asyncio.timeout(timeout_s):
            yield ssh
    except TimeoutError:
        raise Unavailable(
            f"{login} has not finished in {timeout_s:g} s; check the host, and run this command again"
        ) from None
    finally:
        await end_ssh(ssh, signal.SIGKILL)


def script_result(login: RemoteAddress, code: int, output: bytes, errors: bytes) -> ScriptResult:
    """Return how a script has ended. Raises an error with the remedy if ssh, sudo or the wait for apt have failed."""
    said = errors[-_ERROR_BYTES_MAX:].decode(errors="replace").strip()
    if code == SSH_FAILED or code < 0:
        raise Unavailable(f"{login}: {said or 'the connection was lost'}")
    if code == _NO_SUDO:
        raise FailedPrecondition(f"{login} cannot become root ({said}); {SUDO_REMEDY}")
    if code == _APT_IS_BUSY:
        raise FailedPrecondition(
            f"another apt has been running on {login} for {limits.host_apt_lock_timeout_s} s; "
            "wait for it to finish, and run this command again. apt said:\n"
            f"{said}"
        )
    return ScriptResult(code, output.decode(errors="replace"), said)
