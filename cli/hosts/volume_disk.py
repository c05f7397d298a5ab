"""Puts the volumes of a new host on Btrfs, in a preallocated file that fstab mounts. No device is formatted."""

from covey import limits
from covey.errors import FailedPrecondition, InvalidArgument
from covey.model.quantity import memory_size, size_bytes, size_text

from .remote_host import RemoteHost, run_script

_VOLUMES, _FILE = "/var/lib/covey/volumes", "/var/lib/covey/volumes.btrfs"
_BY_HAND = "see docs/how-to/keep-a-standby.md for the steps by hand"

# nofail: the host boots without it, and Covey's tasks wait. A discard or a trim would punch holes in the file.
_LINE = f"{_FILE} {_VOLUMES} btrfs loop,noatime,nodiscard,nofail,X-fstrim.notrim 0 0"
# Without direct I/O, data is cached twice. mount has no option for it.
_RULE = (
    f'KERNEL=="loop*", ATTR{{loop/backing_file}}=="{_FILE}", ATTR{{loop/dio}}=="0", '
    'RUN+="/usr/sbin/losetup --direct-io=on $devnode"'
)
_RULE_FILE = "/etc/udev/rules.d/90-covey-volumes.rules"

# It ends with 0 if there is nothing to do, and fails if the file must not be made.
_LOOK = f"""
set -eu
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"
size=$1 volumes={_VOLUMES} file={_FILE} line='{_LINE}'
refuse() {{ echo "$*" >&2; exit 1; }}
if grep -qsE '^[[:space:]]*"?state-dir' /etc/covey/coveyd.toml ||
    systemctl show --value --property ExecStart coveyd | grep -qE -e '--(state-dir|config)'; then
    refuse "its coveyd has a state-dir or a file of settings of its own; {_BY_HAND}"
fi
listed() {{ [ ! -e /etc/fstab ] || findmnt --fstab --noheadings --output "$2" --mountpoint "$1" || true; }}
for point in /var/lib/covey $volumes; do
    [ -z "$(listed $point TARGET)" ] || [ "$(listed $point SOURCE)" = $file ] || mountpoint -q $point ||
        refuse "$point is in /etc/fstab, but is not mounted; mount it, or remove its line"
done
above=$volumes
until [ -e $above ]; do above=$(dirname $above); done
if [ "$(stat --file-system --format %T $above/)" = btrfs ]; then
    mountpoint -q $volumes || [ -z "$(listed $volumes SOURCE)" ] && echo covey:btrfs && exit 0
fi
[ ! -L $volumes ] && ! mountpoint -q $volumes || refuse "$volumes is a link or a disk of its own; {_BY_HAND}"
if [ -d $volumes ]; then
    found=$(cd $volumes && find . -mindepth 1 '(' ! -type d -o ! -path './.*' ')' -print -quit)
    [ -z "$found" ] || refuse "it has volumes already ($volumes/${{found#./}}), which the mount would hide; {_BY_HAND}"
fi
if [ ! -e $file ]; then
    set -- $(stat --file-system --format '%b %a %S' $above/) $(stat --format %b $file.new 2>/dev/null || echo 0)
    room=$((($2 - $1 * {100 - limits.image_disk_low_percent} / 100) * $3 + $4 * 512))
    [ "$size" -le $room ] || refuse "its disk would be over {limits.image_disk_low_percent} % full, and images need" \\
        "space too; it has room for $((room < 0 ? 0 : room >> 20))m"
else
    [ "$(blkid --probe --match-tag TYPE --output value $file)" = btrfs ] || refuse "$file is no Btrfs; move it away"
fi
"""
# The file gets its name only when it is known to mount, and is never formatted after that. Its line is on disk before
# the mount, so no volume is ever made on a file system that the next boot would leave out.
_MAKE = f"""{_LOOK}
command -v mkfs.btrfs >/dev/null || refuse "it has no mkfs.btrfs; run there: apt-get install btrfs-progs"
mkdir -p -m 700 /var/lib/covey $volumes
if [ ! -e $file ]; then
    trial=$(mktemp -d)
    trap 'rm -f $file.new; rmdir "$trial"' EXIT
    rm -f $file.new
    (umask 077 && truncate --size "$size" $file.new)
    mkfs.btrfs --quiet $file.new >/dev/null
    fallocate --length "$size" $file.new  # after mkfs, which punches holes
    unshare --mount sh -ec 'mount -t btrfs -o loop,nodiscard "$0" "$1"; chmod 700 "$1"; umount "$1"' $file.new "$trial"
    sync $file.new
    mv $file.new $file
    sync /var/lib/covey
fi
mkdir -p $(dirname {_RULE_FILE})
echo '{_RULE}' >{_RULE_FILE}
if [ -z "$(listed $volumes SOURCE)" ]; then
    [ -z "$(tail -c 1 /etc/fstab 2>/dev/null)" ] || echo >>/etc/fstab
    echo "$line" >>/etc/fstab
fi
sync /etc/fstab {_RULE_FILE}
systemctl daemon-reload
[ ! -S /run/udev/control ] || udevadm control --reload
mount $volumes
echo "covey:mounted=$(stat --format %s $file)"
"""
_TYPE = f"cd {_VOLUMES} || cd /var/lib/covey && stat --file-system --format covey:%T ."


def file_size(text: str) -> int:
    """Read the size of the file, and round it down to whole mebibytes."""
    if (size := size_bytes(text)) < limits.volume_disk_bytes_min:
        least = size_text(limits.volume_disk_bytes_min)
        raise InvalidArgument(f"{text!r} is too small; give at least {least}, for example 50g")
    return size >> 20 << 20


async def check_room(remote: RemoteHost, size: int) -> None:
    """Raise `FailedPrecondition` if the host cannot get the file. Nothing is changed."""
    await _run(remote, _LOOK, size)


async def provide(remote: RemoteHost, size: int) -> str:
    """Do what is left to have the volumes on Btrfs, and return a sentence that says where they are."""
    _, mounted, found = (await _run(remote, _MAKE, size)).rpartition("covey:mounted=")
    if not mounted:
        return f"The volumes of {remote.hostname} are on Btrfs already, so no file was made."
    return f"The volumes of {remote.hostname} are on Btrfs, in {_FILE} ({memory_size(int(found))})."


async def require_btrfs(remote: RemoteHost) -> None:
    """Raise `FailedPrecondition` unless the volumes of a host that is a node already are on Btrfs."""
    done = await run_script(remote.login, _TYPE, timeout_s=limits.ssh_login_timeout_s)
    if "covey:btrfs" not in done.output.split():
        raise FailedPrecondition(
            f"{_VOLUMES} on {remote.login} is not on Btrfs, and --btrfs does not change a host that is a node "
            f"already; {_BY_HAND}"
        )


async def _run(remote: RemoteHost, script: str, size: int) -> str:
    done = await run_script(remote.login, script, str(size), timeout_s=limits.host_install_timeout_s)
    if done.code:
        raise FailedPrecondition(f"{remote.login} cannot get --btrfs {size_text(size)}: {done.errors}")
    return done.output
