"""A user's own machine beside the test hosts, and the servers from which Covey is installed: git and a package index."""

import shlex
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager

from tests.support import repository
from tests.support.hosts.systemd_hosts import APT, BUILD_S, OUTSIDE, SCRIPTS, Host, Hosts, Shell
from tests.support.routes.pebble import running

_SERVER = f"http://{OUTSIDE}:8000"
GIT_URL = f"{_SERVER}/covey.git"
_PIP_CONF = f"[global]\nindex-url = {_SERVER}/simple\ntrusted-host = {OUTSIDE}\n"
_GIT = "git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false"


def use_index(*hosts: Host) -> None:
    for host in hosts:
        host.run(f"printf %s {shlex.quote(_PIP_CONF)} >/etc/pip.conf")


def build_leftovers(host: Host) -> str:
    """The units and files of builds."""
    return host.run("""
        systemctl list-units --all --no-legend 'covey-build-*'
        find /tmp /var/tmp -maxdepth 1 -name '*covey*'
    """)


def _publish(hosts: Hosts) -> None:
    """The repository has one commit, with the files of the working tree."""
    wheels = subprocess.check_output([SCRIPTS / "wheels.sh"], text=True, timeout=BUILD_S).strip()
    (served := hosts.folder / "served").mkdir()
    (served / "simple").symlink_to(wheels)
    subprocess.run(
        [
            "bash",
            "-ec",
            f"git init -q --bare; {_GIT} -C {shlex.quote(str(repository.ROOT))} --work-tree=. add --all\n"
            f"{_GIT} --work-tree=. commit -qm all; git repack -qad; git update-server-info",
        ],
        env={"PATH": "/usr/bin:/bin", "GIT_DIR": str(served / "covey.git")},
        cwd=served,
        check=True,
        timeout=BUILD_S,
    )


@contextmanager
def package_servers(hosts: Hosts) -> Iterator[None]:
    """Serve the repository, and the index of `use_index`."""
    _publish(hosts)
    server = [sys.executable, "-m", "http.server", "-b", OUTSIDE, "-d", str(hosts.folder / "served"), "8000"]
    with running([*hosts.outside.prefix, *server], hosts.folder / "served.txt"):
        hosts.outside.until(f"curl -qsf {GIT_URL}/HEAD")
        yield


@contextmanager
def workstation(hosts: Hosts, machine: Host) -> Iterator[Shell]:
    """Yield the login shell of a user without root on a blank host. She has pipx, git, and the key for all hosts."""
    with package_servers(hosts):
        use_index(machine)
        key = machine.upload(hosts.folder / "system/ssh.key")
        machine.run(f"""
            {APT} install --no-install-recommends pipx git
            useradd -m -s /bin/bash anna
            install -d -o anna -m 700 ~anna/.ssh
            install -o anna -m 600 {key} ~anna/.ssh/id_ed25519
            printf 'StrictHostKeyChecking accept-new\\nLogLevel ERROR\\n' >~anna/.ssh/config
        """)
        user = ["setpriv", "--reuid=anna", "--regid=anna", "--init-groups", "--reset-env"]
        yield Shell("anna", [*machine.prefix, *user, "bash", "-lc", 'cd && exec "$@"', "bash"])
