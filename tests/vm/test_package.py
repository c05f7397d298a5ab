"""The Debian package on a host that runs a service. The fixture has installed it. The tests go in their order."""

import shlex

import pytest

from tests.vm.conftest import ADDRESS, APT, Vm

pytestmark = [pytest.mark.root, pytest.mark.timeout(4 * 3600)]
FIRST, NEXT = "/root/first/covey_*.deb", "/root/next/covey_*.deb"
ANSWERS = f"curl -sf -m 5 http://{ADDRESS}:8090/cgi-bin/index.cgi"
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


def settle(vm: Vm) -> None:
    """Wait until only the package's newest processes run, and the service is served."""
    vm.until(f'[ "$({PYTHONS})" = "$({NEWEST})" ] && covey node ls | grep Ready')
    vm.until("covey exec kept nslookup -type=a kept. >/dev/null")
    assert "version=1" in vm.until(ANSWERS)


def test_the_package_runs_a_service(vm: Vm) -> None:
    assert vm.run(UNIT) == "active enabled"
    vm.run("covey network create kept")
    options = "--network kept --mount source=kept,target=/data --publish 8090:80"
    vm.run(f"covey service create --name kept {options} localhost:5000/demo/web:1")
    settle(vm)
    vm.run("echo precious >/var/lib/covey/volumes/kept/data/file")
    assert "comes with the Debian package" in vm.run("covey system install --force")
    vm.run("! test -e /etc/systemd/system/coveyd.service")
    assert "version" in vm.run("setpriv --reuid nobody covey --version")


def test_the_package_has_its_documents_and_no_settings(vm: Vm) -> None:
    files = vm.run("dpkg -L covey | grep -v ^/usr/lib/covey").split()
    assert [name for name in files if name.startswith("/etc/") and name.endswith(("covey", ".conf"))] == [
        "/etc/needrestart/conf.d/covey.conf"
    ]
    assert {"/usr/share/doc/covey/copyright", "/usr/share/man/man8/coveyd.8.gz"} <= set(files)
    assert "man:coveyd(8)" in vm.run("systemctl show -p Documentation coveyd")


def test_no_daemon_of_the_tests_starts_at_boot(vm: Vm) -> None:
    assert vm.run("systemctl is-enabled pdns etcd prometheus postgresql | sort -u") == "disabled"


def test_three_shells_complete_commands(vm: Vm) -> None:
    bash = (
        ". /usr/share/bash-completion/bash_completion; _comp_load covey; "
        "COMP_WORDS=(covey service sca) COMP_CWORD=2; $(complete -p covey | grep -o _covey_[a-z]*) covey; echo $COMPREPLY"
    )
    assert vm.run(bash) == "scale"
    assert vm.run("fish -c 'complete -C \"covey service sca\"'").split()[0] == "scale"
    zsh = (
        "zmodload zsh/zpty; zpty shell zsh -f; zpty -w shell 'autoload compinit; compinit -D'; "
        "zpty -wn shell $'covey service sca\\t'; zpty -r shell line '*scale*'"
    )
    vm.run(f"timeout 300 zsh -c {shlex.quote(zsh)}")


def test_an_upgrade_keeps_containers_and_changes_no_file_of_a_process(vm: Vm) -> None:
    pids, coveyd, old = vm.run(PIDS), vm.run(COVEYD), vm.run(VERSIONS).split()[0]
    vm.run(LATE_READER)
    vm.run(f"dpkg --unpack {NEXT}")  # apt may now be busy with other packages for minutes
    assert vm.run(COVEYD) == coveyd
    assert vm.run(VERSIONS) == f"{old} {old}"
    vm.run("dpkg --configure covey")
    assert vm.run(VERSIONS) == "99.0.0 99.0.0"
    settle(vm)
    assert vm.run(PIDS) == pids
    assert vm.run("echo >/tmp/ask; cat /tmp/answer") == old


def test_an_upgrade_leaves_a_stopped_and_disabled_coveyd_so(vm: Vm) -> None:
    pids, (oldest,) = vm.run(PIDS), vm.run(f"{FOLDERS} | grep -v $(readlink /usr/lib/covey/current)").split()
    vm.run(f"systemctl disable -q --now coveyd && {APT} install --reinstall {NEXT}")
    assert vm.run(UNIT) == "inactive disabled"
    assert oldest not in vm.run(FOLDERS), "no process uses it any more"
    vm.run("systemctl enable -q --now coveyd")
    settle(vm)
    assert vm.run(PIDS) == pids


def test_apt_fails_while_the_manager_does_not_start(vm: Vm) -> None:
    crash = "import os, sys; 'manager' in sys.orig_argv and os._exit(9)"
    vm.run(f'cd /usr/lib/covey/package/lib/*/site-packages && echo "{crash}" >crash.pth')
    assert "the manager has ended" in vm.run(f"! {APT} install --reinstall {NEXT} 2>&1")
    vm.run("rm /usr/lib/covey/{package,current}/lib/*/site-packages/crash.pth && dpkg --configure -a")
    settle(vm)


def test_a_removal_stops_the_containers_and_keeps_the_state(vm: Vm) -> None:
    node = vm.run("covey node ls -q")
    assert "warning" not in vm.run(f"{APT} remove covey 2>&1")
    assert vm.run(PIDS) == vm.run(PYTHONS) == ""
    vm.run("! test -e /usr/lib/covey && ! test -L /usr/bin/covey")
    vm.run(f"{APT} install {NEXT}")
    assert vm.run(UNIT) == "active enabled"
    settle(vm)
    assert vm.run("covey node ls -q") == node
    assert vm.run("covey exec kept cat /data/file") == "precious"


def test_a_purge_keeps_the_state_too(vm: Vm) -> None:
    assert "Covey keeps /var/lib/covey" in vm.run(f"{APT} purge covey")
    assert vm.run("cat /var/lib/covey/volumes/kept/data/file") == "precious"
    assert vm.run("find /etc/systemd /usr/lib/systemd -name coveyd.service") == ""


def test_a_host_moves_from_a_clone_to_the_package(vm: Vm) -> None:
    vm.run("ln -s /opt/covey/.venv/bin/{covey,coveyd} /usr/local/bin/")
    vm.run("covey system install && systemctl daemon-reload && systemctl enable -q --now coveyd")
    vm.until("covey service ls | grep 'kept .* 1/1'")
    assert "version=1" in vm.until(ANSWERS)
    pids, coveyd = vm.run("pgrep -x httpd").split(), vm.run(COVEYD)
    told = vm.run(f"{APT} install {FIRST}")
    assert vm.run(COVEYD) == coveyd
    vm.run(" && ".join(line for line in told.splitlines() if line.startswith("    ")))
    vm.run("rm /usr/local/bin/{covey,coveyd}")
    assert vm.run(UNIT) == "active enabled"
    settle(vm)
    assert set(pids) <= set(vm.run(PIDS).split())
    vm.run("covey service rm kept")
