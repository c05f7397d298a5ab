"""Tells restic where a repository is and how to log in, with no credential in an argument or on a disk."""

import os
import shlex
import tempfile
from contextlib import ExitStack

from covey.backups.destination import Repository, sftp_server
from covey.io.linux import is_linux
from covey.io.process import require_program
from covey.io.syscalls import memfd_create

_PROXY_VARIABLES = ("http_proxy", "https_proxy", "no_proxy")


class CredentialFiles:
    """Files in memory that only root can read, until `close`.

    Their `paths` name this process by its id, not as `/proc/self`, because ssh closes the file descriptors that it
    inherits.
    """

    def __init__(self) -> None:
        self.paths = list[str]()
        self._open = ExitStack()

    def add(self, text: str) -> str:
        """Make a file, and return its path."""
        if is_linux():
            fd = memfd_create("restic")
            self._open.callback(os.close, fd)
            os.fchmod(fd, 0o600)
            os.write(fd, text.encode())
            self.paths.append(f"/proc/{os.readlink('/proc/self')}/fd/{fd}")
        else:  # the `covey` command on a laptop: a temporary file that only its user can read
            file = self._open.enter_context(tempfile.NamedTemporaryFile(buffering=0))  # noqa: SIM115
            file.write(text.encode())
            self.paths.append(file.name)
        return self.paths[-1]

    def close(self) -> None:
        """Delete the files."""
        self._open.close()


def restic_env(repository: Repository) -> dict[str, str]:
    """Return the whole environment of restic."""
    own = {"RESTIC_REPOSITORY": repository.address, "RESTIC_PASSWORD": repository.password}
    return {**proxy_env(), **repository.env, **own, "PATH": "/usr/local/bin:/usr/bin:/bin", "TZ": "UTC"}


def proxy_env() -> dict[str, str]:
    """Return the settings for proxies that this process has."""
    return {name: value for name, value in os.environ.items() if name.lower() in _PROXY_VARIABLES}


def storage_options(repository: Repository, files: CredentialFiles, *, is_init: bool) -> list[str]:
    """Return restic's options for HTTPS or SFTP. The files that they name exist until `files` is closed."""
    if (server := sftp_server(repository.address)) is None:
        return ["--cacert", files.add(repository.ca_pem)] if repository.ca_pem else []
    user, host, port = server
    settings = {
        "IdentityFile": files.add(repository.ssh_key),
        "UserKnownHostsFile": files.add(repository.known_hosts),
        "GlobalKnownHostsFile": os.devnull,
        "StrictHostKeyChecking": "yes",
        "UpdateHostKeys": "no",
        "IdentitiesOnly": "yes",
        "BatchMode": "yes",
        "ConnectTimeout": "15",
        "ServerAliveInterval": "30",
    }
    ssh = [require_program("ssh", "openssh-client"), "-F", os.devnull, "-p", port, "-l", user]
    ssh += [f"-o{name}={value}" for name, value in settings.items()]
    # Some servers send no exit status, and restic 0.14 creates nothing unless ssh has ended with 0.
    if is_init:
        # `$0 $@` is not quoted, because restic takes no double quotes here. That is safe: no argument has a space.
        ssh = ["/bin/sh", "-c", "$0 $@ || :", *ssh]
    return ["--option", f"sftp.command={shlex.join([*ssh, host, '-s', 'sftp'])}"]
