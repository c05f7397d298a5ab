"""Debian's Docker in a folder. It is not installed, so it does not change what Covey finds on the machine."""

import json
import subprocess
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory

from devcluster.paths import CHECKOUT

_APT = ("apt-get", "-qq", "-o", "APT::Sandbox::User=root")
_OF_THIS_RELEASE = (
    "docker.io", "containerd", "iptables", "libip4tc2", "libip6tc2", "libxtables12", "libnftnl11", "libmnl0",
    "libnetfilter-conntrack3", "libnfnetlink0",
)  # fmt: skip
_OF_DEBIAN_13 = ("docker.io", "docker-cli", "docker-compose")
_INSTALL = ("install", "--download-only", "--no-install-recommends")
_CLIENTS = ("docker-cli", "docker-buildx", "docker-compose")


def unpacked() -> Path:
    """Return the folder with the Docker of this machine's release, which uses the machine's runc and C library."""
    return _folder("docker", _download)


def current() -> Path:
    """Return the folder with the Docker of Debian 13, and with all programs and libraries that it depends on."""
    return _folder("docker-debian13", lambda folder: _download_current(folder, *_INSTALL, *_OF_DEBIAN_13))


def current_buildah() -> Path:
    """Return the folder with the buildah of Debian 13, and with all that it depends on."""
    return _folder("buildah-debian13", lambda folder: _download_current(folder, *_INSTALL, "buildah"))


def current_clients() -> Path:
    """Return the folder with only the `docker`, buildx and Compose of Debian 13, which use the machine's C library."""
    return _folder("docker-clients-debian13", lambda folder: _download_current(folder, "download", *_CLIENTS))


def client(socket: Path, settings: Path) -> list[str]:
    """Return the `docker` of Debian 13, with its Compose, as a command for a socket. `settings` is a folder."""
    plugins = current() / "usr/libexec/docker/cli-plugins"
    (settings / "config.json").write_text(json.dumps({"cliPluginsExtraDirs": [str(plugins)]}))
    return [str(current() / "usr/bin/docker"), "--config", str(settings), "--host", f"unix://{socket}"]


def _folder(name: str, download: Callable[[Path], None]) -> Path:
    folder = CHECKOUT / "build" / name
    if not folder.exists():
        folder.parent.mkdir(exist_ok=True)
        with TemporaryDirectory(dir=folder.parent) as made:
            download(Path(made))
            root = Path(made) / "root"
            for package in sorted(Path(made).glob("*.deb")):
                subprocess.run(["dpkg", "-x", package, root], check=True)
            (root / "usr/sbin").mkdir(exist_ok=True)
            for command in ("iptables", "ip6tables"):  # what Debian chooses where they are installed
                (root / "usr/sbin" / command).unlink(missing_ok=True)
                (root / "usr/sbin" / command).symlink_to("xtables-nft-multi")
            root.rename(folder)
    return folder


def _download(folder: Path) -> None:
    subprocess.run([*_APT, "download", *_OF_THIS_RELEASE], cwd=folder, check=True)


def _download_current(folder: Path, *command: str) -> None:
    """Use this machine's mirror, but lists of our own, in which nothing is installed."""
    asked = ("apt-get", "indextargets", "--format", "$(REPO_URI)", "Identifier: Packages", "Label: Debian")
    mirrors = subprocess.check_output(asked, text=True).split()
    assert mirrors, "apt knows no mirror of Debian; on Debian, run `apt-get update`"
    keyring = "/usr/share/keyrings/debian-archive-keyring.gpg"
    (folder / "sources.list").write_text(f"deb [signed-by={keyring}] {mirrors[0]} trixie main\n")
    (folder / "lists").mkdir()
    places = {
        "Etc::SourceList": folder / "sources.list", "Etc::SourceParts": "/dev/null", "State": folder,
        "State::status": "/dev/null", "Cache": folder, "Cache::archives": folder,
    }  # fmt: skip
    apt = [*_APT, "-oDebug::NoLocking=true", *(f"-oDir::{name}={path}" for name, path in places.items())]
    subprocess.run([*apt, "--error-on=any", "update"], check=True)
    subprocess.run([*apt, *command], cwd=folder, check=True)
