"""The Debian package on a host that runs a service. The fixture has installed it. The tests go in their order."""

import shlex
from pathlib import Path

import pytest

from tests.support.hosts.systemd_hosts import APT, WEB, Host, Hosts, build_package

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]
FIRST, NEXT = "/var/tmp/first.deb", "/var/tmp/next.deb"
ANSWERS = "curl -sf -m 5 http://192.0.2.1:8090/cgi-bin/index.cgi"
PIDS = "pgrep -x httpd | xargs"
COVEYD = "systemctl show --value -p MainPID coveyd"
UNIT = "echo $(systemctl is-active coveyd) $(systemctl is-enabled coveyd)"
VERSIONS = "covey version --format '{{.Client.Version}} {{.Server.Version}}'"
FOLDERS = "ls -d /usr/lib/covey/installed.*"
PYTHONS = "pgrep -af '^[^ ]*/python .*(coveyd|--config /run/covey/)' | cut -d' ' -f2 | sort -u"
NEWEST = "echo $(realpath /usr/lib/covey/current)/bin/python"
# Reads a file of its own installation only when it is told to, as a lazy import does.
LATE_READER = """
mkfifo /tmp/ask /tmp/answer
systemd-run -q $(realpath /usr/lib/covey/current)/bin/python -c '
from importlib.metadata import version
open("/tmp/ask").read()
open("/tmp/answer", "w").write(version("covey"))'
"""


@pytest.fixture(scope="module")
def host(hosts: Hosts, package: Path) -> Host:
    """A host that was installed by hand, as `docs/how-to/deploy-on-hosts.md` says."""
    later = build_package(as_release="99.0.0")
    (host,) = hosts.up(1)
    host.run(f"mv {host.upload(package)} {FIRST} && mv {host.upload(later)} {NEXT}")
    host.run(f"{APT} install {FIRST} && covey init")
    return host


def settle(host: Host) -> None:
    """Wait until only the package's newest processes run, and the service is served."""
    host.until(f'[ "$({PYTHONS})" = "$({NEWEST})" ] && covey node ls | grep Ready')
    host.until("covey exec kept nslookup -type=a kept. >/dev/null")
    assert "version=1" in host.until(ANSWERS)


def test_the_package_runs_a_service(host: Host) -> None:
    assert host.run(UNIT) == "active enabled"
    host.run("covey network create kept")
    options = "--network kept --mount source=kept,target=/data --publish 8090:80"
    host.run(f"covey service create --name kept {options} {WEB}")
    settle(host)
    host.run("echo precious >/var/lib/covey/volumes/kept/data/file")
    assert "comes with the Debian package" in host.run("covey system install --force")
    host.run("! test -e /etc/systemd/system/coveyd.service")
    assert "version" in host.run("setpriv --reuid nobody covey --version")


def test_the_package_has_its_documents_and_no_settings(host: Host) -> None:
    files = host.run("dpkg -L covey | grep -v ^/usr/lib/covey").split()
    assert [name for name in files if name.startswith("/etc/") and name.endswith(("covey", ".conf"))] == [
        "/etc/needrestart/conf.d/covey.conf"
    ]
    assert {"/usr/share/doc/covey/copyright", "/usr/share/man/man8/coveyd.8.gz"} <= set(files)
    assert "man:coveyd(8)" in host.run("systemctl show -p Documentation coveyd")


def test_three_shells_complete_commands(host: Host) -> None:
    host.run(f"{APT} install --no-install-recommends bash-completion fish zsh")
    bash = (
        "set +e; . /usr/share/bash-completion/bash_completion; _comp_load covey; "
        "COMP_WORDS=(covey service sca) COMP_CWORD=2; $(complete -p covey | grep -o _covey_[a-z]*) covey; echo $COMPREPLY"
    )
    assert host.run(bash) == "scale"
    assert host.run("fish -c 'complete -C \"covey service sca\"'").split()[0] == "scale"
    zsh = (
        "zmodload zsh/zpty; zpty shell zsh -f; zpty -w shell 'autoload compinit; compinit -D'; "
        "zpty -wn shell $'covey service sca\\t'; zpty -r shell line '*scale*'"
    )
    host.run(f"timeout 300 zsh -c {shlex.quote(zsh)}")


def test_an_upgrade_keeps_containers_and_changes_no_file_of_a_process(host: Host) -> None:
    pids, coveyd, old = host.run(PIDS), host.run(COVEYD), host.run(VERSIONS).split()[0]
    host.run(LATE_READER)
    host.run(f"dpkg --unpack {NEXT}")  # apt may now be busy with other packages for minutes
    assert host.run(COVEYD) == coveyd
    assert host.run(VERSIONS) == f"{old} {old}"
    host.run("dpkg --configure covey")
    assert host.run(VERSIONS) == "99.0.0 99.0.0"
    settle(host)
    assert host.run(PIDS) == pids
    assert host.run("echo >/tmp/ask; cat /tmp/answer") == old


def test_an_upgrade_leaves_a_stopped_and_disabled_coveyd_so(host: Host) -> None:
    pids, (oldest,) = (
        host.run(PIDS),
        host.run(f"{FOLDERS} | grep -v $(readlink /usr/lib/covey/current)").split(),
    )
    host.run(f"systemctl disable -q --now coveyd && {APT} install --reinstall {NEXT}")
    assert host.run(UNIT) == "inactive disabled"
    assert oldest not in host.run(FOLDERS), "no process uses it any more"
    host.run("systemctl enable -q --now coveyd")
    settle(host)
    assert host.run(PIDS) == pids


@pytest.mark.may_crash(r"manager \(\d+\) exited with code 9")
def test_apt_fails_while_the_manager_does_not_start(host: Host) -> None:
    crash = "import os, sys; 'manager' in sys.orig_argv and os._exit(9)"
    host.run(f'cd /usr/lib/covey/package/lib/*/site-packages && echo "{crash}" >crash.pth')
    assert "the manager has exited" in host.run(f"! {APT} install --reinstall {NEXT} 2>&1")
    host.run("rm /usr/lib/covey/{package,current}/lib/*/site-packages/crash.pth && dpkg --configure -a")
    settle(host)


def test_a_removal_stops_the_containers_and_keeps_the_state(host: Host) -> None:
    node = host.run("covey node ls -q")
    assert "warning" not in host.run(f"{APT} remove covey 2>&1")
    assert host.run(PIDS) == host.run(PYTHONS) == ""
    host.run("! test -e /usr/lib/covey && ! test -L /usr/bin/covey")
    host.run(f"{APT} install {NEXT}")
    assert host.run(UNIT) == "active enabled"
    settle(host)
    assert host.run("covey node ls -q") == node
    assert host.run("covey exec kept cat /data/file") == "precious"


def test_a_purge_keeps_the_state_too(host: Host) -> None:
    assert "Covey keeps /var/lib/covey" in host.run(f"{APT} purge covey")
    assert host.run("cat /var/lib/covey/volumes/kept/data/file") == "precious"
    assert host.run("find /etc/systemd /usr/lib/systemd -name coveyd.service") == ""


def test_a_host_moves_from_a_virtual_environment_to_the_package(host: Host) -> None:
    host.run(f"dpkg-deb -x {FIRST} /opt/covey && mv /opt/covey/usr/lib/covey/package /opt/covey/.venv")
    host.run("sed -i '1c#!/opt/covey/.venv/bin/python' /opt/covey/.venv/bin/{covey,coveyd}")
    host.run("ln -s /opt/covey/.venv/bin/{covey,coveyd} /usr/local/bin/")
    host.run("covey system install && systemctl daemon-reload && systemctl enable -q --now coveyd")
    host.until("covey service ls | grep 'kept .* 1/1'")
    assert "version=1" in host.until(ANSWERS)
    pids, coveyd = host.run("pgrep -x httpd").split(), host.run(COVEYD)
    told = host.run(f"{APT} install {FIRST}")
    assert host.run(COVEYD) == coveyd
    host.run(" && ".join(line for line in told.splitlines() if line.startswith("    ")))
    host.run("rm /usr/local/bin/{covey,coveyd}")
    assert host.run(UNIT) == "active enabled"
    settle(host)
    assert set(pids) <= set(host.run(PIDS).split())
    host.run("covey service rm kept")
