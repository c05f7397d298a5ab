"""A source of packages on a test host, from which its apt gets updates."""

import shlex

from tests.support.hosts.systemd_hosts import APT, Host

SOURCE = "/srv/updates"


def offer(
    host: Host, name: str, version: str, *, fields: str = "", postinst: str = "", prepare: str = ""
) -> None:
    """Put a package into the source. `fields` are further lines of its control file; `prepare` runs in its tree."""
    control = f"Package: {name}\nVersion: {version}\nArchitecture: all\nMaintainer: nobody\n{fields}Description: test\n"
    script = f"#!/bin/sh\n{postinst}\n"
    host.run(f"""
        mkdir -p {SOURCE} && cd "$(mktemp -d)" && chmod 755 . && mkdir -m 755 DEBIAN
        printf %s {shlex.quote(control)} >DEBIAN/control
        printf %s {shlex.quote(script)} >DEBIAN/postinst && chmod 755 DEBIAN/postinst
        {prepare}
        dpkg-deb --build . {SOURCE}/{name}.deb
        cd {SOURCE} && apt-ftparchive packages . >Packages
        echo 'deb [trusted=yes] file:{SOURCE} ./' >/etc/apt/sources.list.d/updates.list
    """)


def version_of(host: Host, name: str) -> str:
    """The installed version; empty if there is none."""
    return host.attempt(f"dpkg-query --show --showformat='${{Version}}' {name}").stdout


def offer_update(host: Host, name: str, postinst: str = "", *, fields: str = "", prepare: str = "") -> None:
    """Offer the next version of a package. Its first one is installed now, if need be."""
    if not version_of(host, name):
        offer(host, name, "1")
        host.run(f"{APT} install {SOURCE}/{name}.deb")
    offer(host, name, str(int(version_of(host, name)) + 1), fields=fields, postinst=postinst, prepare=prepare)
