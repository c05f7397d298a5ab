"""Layers of images, made from the packages that this machine's apt offers.

Packages are unpacked, not installed, which takes seconds instead of minutes. Their maintainer scripts do not run, so the
caller's script creates what the program needs. Busybox supplies the commands that no package has.
"""

import fcntl
import hashlib
import os
import subprocess
import tarfile
import tempfile
from pathlib import Path

from devcluster.images.oci_layout import LayerEntry
from devcluster.paths import CHECKOUT

CACHE = Path(os.environ.get("COVEY_APPS_CACHE") or CHECKOUT / "build" / "apps").absolute()
_UNPACK = r"""
packages=$1 alone=$2 script=$3
umask 022
mkdir -p debs/partial root/usr/{bin,sbin,lib,lib64,local/bin} root/{dev,etc,proc,root,run,sys,var}
mkdir -m 1777 root/tmp
ln -s usr/{bin,sbin,lib,lib64} root/
ln -s /run root/var/run
apt=(apt-get -qq -o Dir::State::status=/dev/null -o Dir::Cache="$PWD" -o Dir::Cache::archives=debs
    -o Debug::NoLocking=1 -o APT::Sandbox::User=root)
"${apt[@]}" install --download-only --no-install-recommends busybox $packages
[ -z "$alone" ] || (cd debs && "${apt[@]}" download $alone)
for deb in debs/*.deb; do
    name=${deb#debs/} name=${name%%_*}
    case $name in  # these are dependencies of maintainer scripts and of units
    dpkg | debconf | perl* | libperl* | systemd* | libsystemd-shared | usrmerge | adduser | passwd | iproute2)
        [[ " $packages " = *" $name "* ]] || continue ;;
    esac
    dpkg-deb --fsys-tarfile "$deb" |
        tar -x -C root --keep-directory-symlink --exclude=./usr/share/{doc,man,info,locale} --exclude=gconv
done
printf '%s\n' root:x:0:0::/root:/bin/sh www-data:x:33:33::/var/www:/bin/false nobody:x:65534:65534::/:/bin/false \
    >root/etc/passwd
printf '%s\n' root:x:0: www-data:x:33: nogroup:x:65534: >root/etc/group
echo 'hosts: files dns' >root/etc/nsswitch.conf
chroot root /bin/busybox --install -s /usr/bin
chroot root /bin/env -i PATH=/usr/sbin:/usr/bin sh -euc "$script"
tar -c -f layer.tar -C root --sort=name --hard-dereference .
"""


def layer(packages: str, script: str = "", without_dependencies: str = "") -> tuple[LayerEntry, ...]:
    """A root filesystem with these packages, after `script` has run in it. It is made once, and kept in `CACHE`."""
    command = ["bash", "-euo", "pipefail", "-c", _UNPACK, "unpack", packages, without_dependencies, script]
    kept = CACHE / f"{packages.split()[0]}-{hashlib.sha256(repr(command).encode()).hexdigest()[:12]}.tar"
    CACHE.mkdir(parents=True, exist_ok=True)
    with kept.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not kept.exists():
            with tempfile.TemporaryDirectory(dir=CACHE) as work:
                done = subprocess.run(command, cwd=work, capture_output=True, text=True, timeout=1800)
                assert done.returncode == 0, (
                    f"cannot unpack {packages}; if one is not found, run apt-get update\n{done.stdout}{done.stderr}"
                )
                Path(work, "layer.tar").rename(kept)
    return entries_of(kept)


def entries_of(kept: Path) -> tuple[LayerEntry, ...]:
    """The files of a tar archive, as a layer."""
    with tarfile.open(kept) as archive:
        return tuple(_entry(archive, each) for each in archive if each.name != ".")


def _entry(archive: tarfile.TarFile, found: tarfile.TarInfo) -> LayerEntry:
    file = archive.extractfile(found) if found.isfile() else None
    path, data = found.name.removeprefix("./"), file.read() if file else b""
    return LayerEntry(path, data, found.mode, found.uid, found.gid, found.type, found.linkname)
