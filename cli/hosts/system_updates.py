"""Lists and installs the updates of a host's system, and tells the host to reboot."""

from contextlib import suppress
from typing import NamedTuple

from covey import limits
from covey.errors import FailedPrecondition, Unavailable
from covey.model.quantity import memory_size

from .remote_host import PATIENTLY, RemoteHost, run_script

_OTHER_RELEASE, _BOOT_IS_FULL = 80, 81
_KILLED = 128  # a shell's exit codes above this are those of signals

# A pin that only this run reads keeps apt from Covey's package, and leaves no hold behind if the script is killed.
_SETTINGS = rf"""{PATIENTLY}
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 APT_LISTCHANGES_FRONTEND=none LC_ALL=C
fail() {{ tail -n 15 "$folder/log" >&2; exit 1; }}
eval "$(apt-config shell pins Dir::Etc::Preferences/f)"
{{ printf 'Package: covey\nPin: version *\nPin-Priority: -1\n\n'; [ ! -e "$pins" ] || cat "$pins"; }} >"$folder/pins"
upgrade="-o Dir::Etc::Preferences=$folder/pins --no-remove --with-new-pkgs upgrade"
"""
# A kernel needs about as much as the largest one there, with its initrd. A new initrd is written beside the old one.
_CHECK_BOOT = rf"""
largest() {{ du -k /boot/$1 2>/dev/null | awk '$1 > most {{ most = $1 }} END {{ print most + 0 }}'; }}
initrd=$(largest 'initrd.img-*') kernels=0 rebuilds=0
kernel=$(($(largest 'vmlinu[xz]-*') + $(largest 'System.map-*') + $(largest 'config-*') + initrd))
for name in $(sed -n 's/^Inst \([^ :]*\).*/\1/p' "$folder/log"); do
    case $name in
        *-dbg) ;;
        linux-image-[0-9]* | linux-image-unsigned-[0-9]* | proxmox-kernel-*-pve* | pve-kernel-*-pve)
            kernels=$((kernels + 1)) ;;
        *) ! grep -qs update-initramfs /var/lib/dpkg/info/"$name"[.:]*triggers /var/lib/dpkg/info/"$name"[.:]*postinst ||
            rebuilds=1 ;;
    esac
done
needed=$(((kernels * kernel + rebuilds * initrd) * 11 / 10))
if [ $needed != 0 ] && free=$(($(stat --file-system --format '%f * %S / 1024' /boot/))) && [ $free -lt $needed ]; then
    echo "$free $needed" >&2
    exit {_BOOT_IS_FULL}
fi
"""
# The sources lead to another release if the base-files that they offer is of one.
_PLAN = rf"""
codename() {{ sed -n 's/^VERSION_CODENAME=//p' | tr -d '"'; }}
offered=$(apt-cache policy base-files | sed -n 's/^ *Candidate: //p')
if [ "$offered" != "$(dpkg-query --show --showformat='${{Version}}' base-files)" ]; then
    (cd "$folder" && apt-get -q download base-files) >"$folder/log" 2>&1 || fail
    next=$(dpkg-deb --fsys-tarfile "$folder"/base-files_*.deb | tar -xO ./usr/lib/os-release | codename)
    [ "$next" = "$(codename </usr/lib/os-release)" ] || {{ echo "$next" >&2; exit {_OTHER_RELEASE}; }}
fi
apt-get -q --simulate $upgrade >"$folder/log" 2>&1 || fail
{_CHECK_BOOT}echo
sed -n 's/^Inst \([^ ]*\) .*/covey:packages=\1/p' "$folder/log"
awk '/^[^ ]/ {{ kept = /kept back/; next }} kept {{ print "covey:kept=" $0 }}' "$folder/log"
"""
# The rule of `agent.host_changes.needs_reboot`.
_NEEDS_REBOOT = """
booted=$(sed -n 's/^btime //p' /proc/stat)
{ find /run/reboot-required; find /boot -maxdepth 1 -name 'vmlinu[xz]-*' -newerct "@$booted"; } 2>/dev/null |
    sed 's/^/covey:reboot=/'
"""
# If a source fails, the host would only seem to be up to date. In the midst of an installation, nothing can be planned.
_LIST = f"""{_SETTINGS}
patiently "$folder/log" timeout 300 apt-get -q -o APT::Update::Error-Mode=any update || fail
patiently "$folder/log" apt-get -q check
{_PLAN}{_NEEDS_REBOOT}"""
# apt writes to a file, so that it finishes if the connection is lost. A power cut leaves work for dpkg.
_INSTALL = f"""{_SETTINGS}
patiently "$folder/log" apt-get -q check || dpkg --force-confold --configure -a </dev/null >"$folder/log" 2>&1 || fail
{{ {_PLAN} }} >"$folder/plan"
patiently "$folder/log" apt-get -qy -o Dpkg::Use-Pty=0 -o Dpkg::Options::=--force-confold $upgrade || fail
cat "$folder/plan"
{_NEEDS_REBOOT}"""
_ASK_FOR_REBOOT = "touch /run/reboot-required"
_REBOOT = """
[ "$(cat /proc/sys/kernel/random/boot_id)" = "$1" ] || exit 0
systemctl --no-block reboot || [ "$(systemctl is-system-running)" = stopping ]
"""


class SystemUpdates(NamedTuple):
    """The `packages` that apt installs, those that it has `kept` back, and whether the host needs a reboot now."""

    packages: tuple[str, ...] = ()
    kept: tuple[str, ...] = ()
    needs_reboot: bool = False


async def list_updates(remote: RemoteHost) -> SystemUpdates:
    """Refresh a host's lists of packages, and return what `install_updates` would do."""
    if not remote.architecture or not remote.unit_state:
        raise FailedPrecondition(
            f"{remote.login} ({remote.system}) has no {'systemd' if remote.architecture else 'apt'}; leave its node "
            "out with --skip, and patch it by hand"
        )
    if remote.is_half_installed:
        raise FailedPrecondition(
            f"Covey's package is {remote.package_state} on {remote.login}; first finish `covey cluster upgrade`"
        )
    return await _run_apt(remote, _LIST, f"apt cannot list the updates of {remote.login}")


async def install_updates(remote: RemoteHost) -> SystemUpdates:
    """Install all updates but Covey's. No package is removed, and changed configuration files stay."""
    return await _run_apt(remote, _INSTALL, f"the updates of {remote.login} have failed")


async def _run_apt(remote: RemoteHost, script: str, failure: str) -> SystemUpdates:
    done = await run_script(remote.login, script, timeout_s=limits.host_install_timeout_s)
    if done.code == _OTHER_RELEASE:
        raise FailedPrecondition(
            f"{remote.login} runs {remote.system}, but its package sources offer another release "
            f"({done.errors or 'without a name'}); correct them, or leave its node out with --skip"
        )
    if done.code == _BOOT_IS_FULL:
        free, needed = (memory_size(int(kib) * 1024) for kib in done.errors.split()[-2:])
        raise FailedPrecondition(
            f"/boot on {remote.login} has {free} free, and its updates need about {needed}; remove old kernels "
            "there with `apt-get autoremove --purge`. That keeps two; if it frees too little, `apt-get purge` the "
            "linux-image package that `uname -r` does not name. Then run this command again, or leave its node out "
            "with --skip"
        )
    if done.code:
        raise FailedPrecondition(
            f"{failure}; correct the cause, and run this command again. The host said:\n{done.errors}"
        )

    def words(name: str) -> tuple[str, ...]:
        lines = (line.partition("=") for line in done.output.splitlines())
        return tuple(word for key, _, value in lines if key == f"covey:{name}" for word in value.split())

    return SystemUpdates(words("packages"), words("kept"), bool(words("reboot")))


async def ask_for_reboot(remote: RemoteHost) -> None:
    """Leave the mark that a package would, so that a later run knows of it. The reboot removes it."""
    done = await run_script(remote.login, _ASK_FOR_REBOOT, timeout_s=limits.ssh_login_timeout_s)
    if done.code:
        raise FailedPrecondition(f"cannot mark {remote.login} for a reboot: {done.errors}")


async def start_reboot(remote: RemoteHost, boot_id: str) -> None:
    """Tell a host to reboot, unless it has booted since its kernel had `boot_id`."""
    with suppress(Unavailable):  # the shutdown ends the connection; the caller waits for another boot id
        done = await run_script(remote.login, _REBOOT, boot_id, timeout_s=limits.ssh_login_timeout_s)
        if 0 < done.code < _KILLED:
            raise FailedPrecondition(
                f"{remote.login} does not reboot: {done.errors}; correct the cause, and run this command again"
            )
