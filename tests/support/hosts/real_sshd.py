"""The real ssh and Debian's sshd, joined by a pipe (`sshd -i`), so that each connection can be counted."""

import shlex
import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory

from devcluster.paths import CHECKOUT

_FOLDER = CHECKOUT / "build" / "sshd"


def _unpacked() -> Path:
    if not _FOLDER.exists():
        _FOLDER.parent.mkdir(exist_ok=True)
        with TemporaryDirectory(dir=_FOLDER.parent) as made:
            download = [
                "apt-get",
                "-qq",
                "-o",
                "APT::Sandbox::User=root",
                "download",
                "openssh-server",
                "libwrap0",
            ]
            subprocess.run(download, cwd=made, check=True)
            for package in Path(made).glob("*.deb"):
                subprocess.run(["dpkg", "-x", package, f"{made}/root"], check=True)
            Path(made, "root").rename(_FOLDER)
    return _FOLDER


class RealSshd:
    """Every host is this machine, for root. A login runs its command by the shell script `login`, with the host as $1."""

    def __init__(self, folder: Path, login: str) -> None:
        self._folder, root = folder, _unpacked()
        folder.mkdir()
        for key in ("host", "user"):
            subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / key], check=True)
        (folder / "connections").touch()
        (folder / "login").write_text(login)
        (folder / "passwd").write_text("root::0:0::/:/bin/sh\nsshd::65534:65534::/:/bin/false\n")
        settings = (
            *(
                f"HostKey={folder}/host",
                f"AuthorizedKeysFile={folder}/user.pub",
                "StrictModes=no",
                "UsePAM=no",
            ),
            f"SshdSessionPath={root}/usr/lib/openssh/sshd-session"
            * (root / "usr/lib/openssh/sshd-session").exists(),
            f"SshdAuthPath={root}/usr/lib/openssh/sshd-auth" * (root / "usr/lib/openssh/sshd-auth").exists(),
        )
        (folder / "sshd_config").write_text("\n".join(settings))
        libraries = next(root.glob("usr/lib/*/libwrap.so.0")).parent
        (folder / "serve").write_text(f"""
            echo "$1" >>{folder}/connections
            mount --bind {folder}/passwd /etc/passwd && mkdir -p /run/sshd || exit
            export LD_LIBRARY_PATH={libraries}
            exec {root}/usr/sbin/sshd -i -f {folder}/sshd_config -o "ForceCommand=sh {folder}/login $1"
        """)
        options = (
            *(f"IdentityFile={folder}/user", "User=root", "BatchMode=yes", "LogLevel=ERROR"),
            *(
                "StrictHostKeyChecking=no",
                "UserKnownHostsFile=/dev/null",
                f"ProxyCommand=setsid unshare --mount sh {folder}/serve %h",
            ),
        )
        (folder / "ssh_config").write_text("\n".join(options))

    @property
    def ssh(self) -> str:
        """A script that takes the place of `ssh`."""
        return f'exec /usr/bin/ssh -F {shlex.quote(str(self._folder / "ssh_config"))} "$@"'

    def take_connections(self) -> list[str]:
        """The hosts of all connections since the last call."""
        hosts = (self._folder / "connections").read_text().split()
        (self._folder / "connections").write_text("")
        return sorted(hosts)

    def is_idle(self) -> bool:
        """Whether no connection is left."""
        return (
            subprocess.run(
                ["pgrep", "-f", f"{self._folder}/ssh"], capture_output=True, check=False
            ).returncode
            == 1
        )
