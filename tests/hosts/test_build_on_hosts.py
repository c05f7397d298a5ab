"""A user without root upgrades a cluster of the last release to a command from a git URL. The tests go in their order."""

from collections.abc import Iterator

import pytest

from tests.support.hosts.served_tasks import no_request_lost, port, until_all_serve, until_serves
from tests.support.hosts.systemd_hosts import UNTIL_S, WEB, Hosts, Shell, build_package
from tests.support.hosts.workstation import GIT_URL, build_leftovers, use_index, workstation
from tests.support.releases import released
from tests.support.waiting import wait_until_none

pytestmark = [pytest.mark.root, pytest.mark.timeout(3600)]
COVEY = "covey -H ssh://admin@192.0.2.1"
UPGRADE = f"{COVEY} cluster upgrade admin@192.0.2.1 admin@192.0.2.2"
RELEASED = released.REPORTED[released.LATEST]
BUILD = "pgrep -of deploy/deb/[b]uild.sh.dist$"


@pytest.fixture(scope="module")
def anna(hosts: Hosts) -> Iterator[Shell]:
    hosts.cluster(build_package(released.LATEST), workers=1, init="--plain-networks")
    hosts.outside.run(f"covey service create --name web --mode global --publish 8080:80 {WEB}")
    until_all_serve(hosts, 2, port)
    with workstation(hosts, *hosts.up(5)) as user:
        user.run(f"pipx install git+{GIT_URL}")
        yield user


def refused(user: Shell, command: str = UPGRADE) -> str:
    done = user.attempt(f"{command} 2>&1")
    print(done.stdout)
    assert done.returncode == 1, done.stdout
    return done.stdout


def versions(hosts: Hosts) -> list[str]:
    return [hosts[number].run("covey --version").split()[-1] for number in (1, 2)]


def assert_untouched(hosts: Hosts) -> None:
    wait_until_none("what the build has left", lambda: build_leftovers(hosts[1]), UNTIL_S, str)
    assert versions(hosts) == [RELEASED, RELEASED]


def start_upgrade(user: Shell, until: str) -> str:
    """Return the id of the process, once it has printed `until`."""
    pid = user.run(f": >told; env --default-signal {UPGRADE} >told 2>&1 & echo $!")
    user.until(f"cat told; grep -qF '{until}' told || ! kill -0 {pid}", timeout_s=1200)
    assert until in user.run("cat told")
    return pid


def test_a_full_disk_is_found_before_the_build(hosts: Hosts, anna: Shell) -> None:
    hosts[1].run("mount -t tmpfs -o size=100m small /var/tmp")
    assert "has 100MiB of free space in /var/tmp" in refused(anna)
    hosts[1].run("umount /var/tmp; ! dpkg-query --status python3-venv")


def test_without_a_package_index_the_error_names_the_flag(hosts: Hosts, anna: Shell) -> None:
    told = refused(anna)
    assert "Let it reach a package index" in told
    assert "--package FILE" in told
    assert_untouched(hosts)


@pytest.mark.parametrize("signal", ["INT", "KILL"])
def test_the_build_has_no_privileges_is_not_restarted_and_ends_with_the_command(
    hosts: Hosts, anna: Shell, signal: str
) -> None:
    use_index(hosts[1])
    pid = start_upgrade(anna, "h1: [1/5]")
    uid, score = hosts[1].run(f"cd /proc/$({BUILD}); ps -o uid= $({BUILD}); cat oom_score_adj").split()
    assert (uid != "0", score) == (True, "1000")
    # needrestart asks for this property after a library update, and restarts the other units.
    build = hosts[1].run(BUILD)
    unit = hosts[1].run(f"ps -o unit= {build}")
    assert hosts[1].run(f"systemctl show --value -p RefuseManualStop {unit}") == "yes"
    assert hosts[1].attempt(f"systemctl restart {unit}").returncode
    assert hosts[1].run(BUILD) == build
    anna.run(f"kill -{signal} {pid}")
    assert_untouched(hosts)
    assert "Traceback" not in anna.run("cat told")
    assert not hosts[1].attempt(BUILD).stdout


def test_a_build_that_is_killed_says_why_that_may_be(hosts: Hosts, anna: Shell) -> None:
    start_upgrade(anna, "h1: [1/5]")
    hosts[1].run(f"kill -KILL $({BUILD})")
    anna.until("cat told; grep 'lack of memory' told")
    assert_untouched(hosts)


def test_an_interrupted_upgrade_goes_on_without_a_second_build(hosts: Hosts, anna: Shell) -> None:
    """Hardened hosts run no programs from /var/tmp."""
    hosts[1].run("mount --bind /var/tmp /var/tmp; mount -o remount,bind,noexec /var/tmp")
    tasks, version = hosts.outside.run("covey service ps -q web"), anna.run("covey --version").split()[-1]
    with no_request_lost(hosts, port(hosts[1]), port(hosts[2])):
        pid = start_upgrade(anna, "h2: upgrading")
        hosts[2].until("pgrep -x dpkg")
        anna.run(f"kill -KILL {pid}")
        print(told := anna.run("cat told"))
        assert told.count("Building") == 1
        assert versions(hosts)[0] == RELEASED
        print(told := anna.run(f"{UPGRADE} 2>&1"))
    assert "Building" not in told
    assert versions(hosts) == [version, version]
    assert hosts.outside.run("covey service ps -q web") == tasks
    assert [build_leftovers(hosts[number]) for number in (1, 2)] == ["", ""]
    assert anna.run(f"rm -r .cache/covey; {UPGRADE}").count("is up to date") == 2
    until_serves(hosts, port(hosts[2]), 2)


def test_an_older_command_does_not_downgrade(hosts: Hosts, anna: Shell) -> None:
    """The checkout is older than the commit that was made of it. A host's own command has the hosts' version."""
    told = refused(hosts.outside, UPGRADE)
    assert "never downgraded" in told
    assert "Building" not in told
    source = "/usr/lib/covey/current/lib/*/site-packages/covey/source.tar.gz"
    ours = anna.run("sha256sum <.local/share/pipx/venvs/covey/lib/*/site-packages/covey/source.tar.gz")
    assert hosts[1].run(f"sha256sum <{source}") == ours
