"""`covey cluster patch` with real apt, on a locked manager and a worker. The tests go in their order."""

import json
from pathlib import Path

import pytest

from tests.support.hosts.package_source import SOURCE, offer, offer_update, version_of
from tests.support.hosts.served_tasks import port, until_all_serve
from tests.support.hosts.systemd_hosts import TOOLS, WEB, Hosts
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]
PATCH = "covey cluster patch root@192.0.2.1 admin@192.0.2.2"
BOOT_ID = "cat /proc/sys/kernel/random/boot_id"
VOLUMES = "/var/lib/covey/volumes"
CREATE = "covey service create --stop-grace-period 1s"


@pytest.fixture(scope="module", autouse=True)
def cluster(hosts: Hosts, package: Path) -> None:
    hosts.cluster(package, workers=1, init="--autolock", btrfs="1G")
    hosts.outside.run(f"{CREATE} --name web --mode global --publish 8080:80 {WEB}")


def patched(hosts: Hosts, options: str = "", code: int = 0) -> str:
    done = hosts.outside.attempt(f"{PATCH} {options} 2>&1")
    print(done.stdout)
    assert done.returncode == code, done.stdout
    return done.stdout


def test_a_host_that_does_not_answer_stops_it(hosts: Hosts) -> None:
    assert "--skip NODE in place of its login" in patched(hosts, "root@192.0.2.3", code=3)


def test_sources_that_fail_or_offer_another_release_stop_it_before_any_host(hosts: Hosts) -> None:
    offer_update(hosts[2], "plain")
    hosts[1].run("echo 'deb [trusted=yes] file:/srv/gone ./' >/etc/apt/sources.list.d/gone.list")
    assert "/srv/gone" in patched(hosts, code=1)
    hosts[1].run("rm /etc/apt/sources.list.d/gone.list")
    offer(
        hosts[1],
        "base-files",
        "99",
        prepare="mkdir -p usr/lib; echo VERSION_CODENAME=next >usr/lib/os-release",
    )
    assert "offer another release (next)" in patched(hosts, code=1)
    hosts[1].run(f"rm {SOURCE}/base-files.deb")
    assert version_of(hosts[2], "plain") == "1"


def test_a_boot_without_room_stops_it_before_any_host(hosts: Hosts) -> None:
    """The leader comes last. Its kernel takes 7 MiB, of which the initrd has 4."""
    host = hosts[1]
    host.run("""
        mount -t tmpfs -o size=10m boot /boot
        fallocate -l 3m /boot/vmlinuz-1 && fallocate -l 4m /boot/initrd.img-1
    """)
    offer_update(host, "linux-image-test")
    assert "h1: install 1 package" in patched(hosts, "--plan")
    offer(host, "firmware", "1", postinst="# update-initramfs")
    host.run(f"dpkg --install {SOURCE}/firmware.deb")
    offer_update(host, "firmware")
    assert "has 3MiB free, and its updates need about 4.399MiB" in patched(hosts, "--plan", code=1)
    host.run(f"rm {SOURCE}/firmware.deb")
    offer(host, "linux-image-2-test", "1")
    offer_update(host, "linux-image-test", fields="Depends: linux-image-2-test\n")
    told = patched(hosts, code=1)
    assert "need about 7.699MiB; remove old kernels there with `apt-get autoremove --purge`" in told
    assert "`apt-get purge` the linux-image package that `uname -r` does not name" in told
    assert (version_of(host, "linux-image-test"), version_of(hosts[2], "plain")) == ("1", "1")
    host.run("mount -o remount,size=15m /boot")
    assert "h1: install 2 packages" in patched(hosts, "--plan")
    host.run(f"umount /boot; rm {SOURCE}/linux-image-*.deb")


def test_updates_are_installed_but_not_coveys_and_nothing_is_removed(hosts: Hosts) -> None:
    before = [(each.run(BOOT_ID), version_of(each, "covey")) for each in hosts]
    offer(hosts[1], "covey", "99")
    offer(hosts[1], "new-library", "1")
    offer_update(hosts[1], "grows", fields="Depends: new-library\n")
    offer_update(hosts[1], "evicts", fields="Conflicts: covey\n")
    assert "h1: install 2 packages" in patched(hosts, "--plan")
    assert version_of(hosts[1], "grows") == "1"
    assert "h1: apt has kept back evicts;" in patched(hosts)
    assert [version_of(hosts[1], each) for each in ("grows", "evicts")] == ["2", "1"]
    assert version_of(hosts[2], "plain") == "2"
    assert [(each.run(BOOT_ID), version_of(each, "covey")) for each in hosts] == before


def test_a_failed_update_stops_it_and_is_finished_by_the_next_run(hosts: Hosts) -> None:
    offer_update(hosts[2], "plain", "test -e /run/repaired || { kill -9 $PPID; exit 1; }")
    offer_update(hosts[1], "grows")
    assert "the updates of ssh://admin@192.0.2.2 have failed" in patched(hosts, code=1)
    assert version_of(hosts[1], "grows") == "2"
    hosts[2].run("touch /run/repaired")
    patched(hosts)
    assert hosts[2].run("dpkg --audit") == ""
    assert version_of(hosts[1], "grows") == "3"


def test_a_pending_reboot_is_advice_and_no_host_reboots_itself(hosts: Hosts) -> None:
    hosts[2].run("touch /run/reboot-required")
    hosts.outside.until("covey cluster status | grep 'updates on h2 take effect'")
    key = hosts[2].upload(hosts.folder / "system/ssh.key")
    hosts[2].run(
        f"mkdir -p /root/.ssh; printf 'IdentityFile {key}\\nStrictHostKeyChecking no\\n' >/root/.ssh/config"
    )
    done = hosts[2].attempt(f"COVEY_HOST=ssh://root@192.0.2.1 {PATCH}")
    assert (done.returncode, "h2 is not rebooted: this command runs on it" in done.stderr) == (1, True), done


def with_standby(hosts: Hosts, name: str, options: str = "") -> None:
    """Create a service on h2 that notes each start and stop in its volume."""
    script = 'trap "echo stop >>/data/log; exit" TERM; echo $NODE >>/data/log; sleep 9999 & wait'
    hosts.outside.run(f"""
        covey volume create --node h2 {name}
        covey service create --name {name} --standby on --mount source={name},target=/data --restart-delay 1s \
            --env 'NODE={{{{.Node.Hostname}}}}' {options} {TOOLS} sh -c '{script}'
    """)
    hosts.outside.until(f"covey volume ls | grep 'h2 *{name} .*h1, .* behind  '")
    hosts.outside.until(f"covey exec {name} sh -c 'test -s /data/log && : >/data/log'")


def log_of(hosts: Hosts, name: str) -> list[str]:
    return hosts.outside.run(f"covey exec {name} cat /data/log").split()


def test_services_move_to_their_standbys_or_else_wait(hosts: Hosts) -> None:
    """The first run is killed while `moves` stops for its move. `returns` cannot start on h1."""
    hosts[1].run("mkdir /srv/uploads")
    hosts[2].run("mkdir /srv/uploads /srv/settings")
    with_standby(hosts, "moves")
    with_standby(hosts, "returns", "--mount type=bind,source=/srv/settings,target=/settings,readonly")
    with_standby(hosts, "stays", "--mount type=bind,source=/srv/uploads,target=/uploads")
    hosts.outside.run("covey exec stays touch /uploads/photo")  # only a written folder holds a task
    hosts.outside.until(f"{PATCH} --reboot --plan 2>&1 | grep 'standby of stays is not used'")
    plan = patched(hosts, "--reboot --plan")
    assert "move moves to the standby on h1" in plan
    assert "moves would have no running task" not in plan
    assert "the standby of stays is not used: it lacks folder /srv/uploads" in plan
    assert "stays would have no running task" in plan
    hosts.outside.run(f"{PATCH} --reboot >patch.log 2>&1 & echo $! >patch.pid")
    hosts[2].until(f"grep -rq stop {VOLUMES}/moves", 600)
    told = hosts.outside.run("kill -9 $(cat patch.pid); cat patch.log") + patched(hosts, "--reboot")
    assert "h2: continuing its reboot" in told
    assert "returns does not start on h1" in told
    assert log_of(hosts, "moves")[-4:] == ["stop", "h1", "stop", "h2"]
    assert log_of(hosts, "stays") == log_of(hosts, "returns")[-2:] == ["stop", "h2"]
    hosts.outside.until("covey volume ls | grep 'h2 *moves .*h1, .* behind  '")
    hosts.outside.run("covey service rm moves returns stays")


def test_a_service_whose_move_fails_waits_for_its_host(hosts: Hosts) -> None:
    with_standby(hosts, "fails")
    hosts.outside.run("covey service update --standby 1h fails")  # so it is not late
    hosts[1].run(f"""
        mountpoint {VOLUMES}
        fallocate -l $(($(df -m --output=avail {VOLUMES} | tail -n 1) - 40))M {VOLUMES}/.filler
    """)
    hosts[2].run("touch /run/reboot-required")
    assert "the move has failed" in patched(hosts)
    assert set(log_of(hosts, "fails")) == {"stop", "h2"}
    hosts[1].run(f"rm {VOLUMES}/.filler")
    hosts.outside.run("covey service rm fails")


def test_a_database_in_an_anonymous_volume_stops_it(hosts: Hosts) -> None:
    hosts[2].run("touch /run/reboot-required")
    anonymous = "--mount type=volume,target=/var/lib/postgresql/data"
    hosts.outside.run(f"{CREATE} --name db --constraint node.hostname==h2 {anonymous} {WEB}")
    assert "--accept-loss db" in patched(hosts, "--plan", code=1)
    assert "db would lose the files of PostgreSQL" in patched(hosts, code=1)
    assert "there is no service bd" in patched(hosts, "--accept-loss bd", code=1)


def unwritten(hosts: Hosts, task: str) -> list[str]:
    (found,) = json.loads(hosts.outside.run(f"covey inspect {task}"))
    return found["status"]["inspection"]["unwritten_targets"]


def test_it_outlasts_the_reboot_of_the_only_manager_and_unlocks_it(hosts: Hosts) -> None:
    hosts[2].run("mkdir /srv/files")
    hosts[1].run("mkdir /srv/files")
    hosts.outside.run(f"""
        {CREATE} --name files --mount type=bind,source=/srv/files,target=/data --replicas 2 --data-wait 0s {WEB}
        covey node update --drain-deadline 10s h1
        covey node update --drain-deadline 10s --availability pause h2
    """)
    tasks = hosts.outside.run("covey service ps -q files").split()
    for task in tasks:  # only a written folder holds a task
        hosts.outside.run(f"covey exec {task} touch /data/rows")
    wait_until("the writes to be known", lambda: not any(unwritten(hosts, each) for each in tasks))
    places = "covey service ps --filter desired-state=running --format '{{.Name}} {{.Node}}' files db | sort"
    before, boots = hosts.outside.run(places), {each.run(BOOT_ID) for each in hosts}
    told = patched(hosts, "--reboot --accept-loss db")
    assert told.index("h2: all serves again") < told.index("it is the only manager")
    assert not boots & {each.run(BOOT_ID) for each in hosts}
    assert hosts.outside.run(places) == before
    assert (
        hosts.outside.run("covey node ls --format '{{.Hostname}} {{.Availability}}' | sort")
        == "h1 Active\nh2 Pause"
    )
    assert "reboot" not in hosts.outside.run("covey cluster status")
    until_all_serve(hosts, 2, port)
