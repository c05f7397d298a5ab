"""What needs Debian's kernel: limits, AppArmor, NFS, firewalls. The tests share one cluster, in their order."""

import shlex

import pytest

from covey.io.user_namespaces import FIRST_ID
from tests.support.data.sample_databases import MARIADB
from tests.vm.conftest import ADDRESS, Vm

pytestmark = [pytest.mark.root, pytest.mark.timeout(4 * 3600)]
WEB, TOOLS = "localhost:5000/demo/web:1", "localhost:5000/demo/tools:1"
ANSWERS = f"curl -sf -m 5 http://{ADDRESS}:8080/cgi-bin/index.cgi"
PROFILE = "cat /proc/$(pgrep -xo httpd)/attr/current"
CGROUP = "/sys/fs/cgroup/$(cut -d: -f3 /proc/$(pgrep -xo httpd)/cgroup)"
PUSH_MARIADB = """.venv/bin/python -c '
from pathlib import Path
from devcluster.images import oci_layout, samples
from tests.support.data.sample_databases import MARIADB
sample = samples.Sample("test/mariadb", "1", MARIADB.image())
oci_layout.write(sample.image, Path("/var/tmp", sample.folder), sample.tag, compression=0)
samples.push(sample.reference, Path("/var/tmp"), "localhost:5000", [])'"""


@pytest.mark.parametrize("runtime", ["runc", "crun"])
def test_containers_have_limits_and_a_profile(vm: Vm, runtime: str) -> None:
    """This host has both runtimes, and the agent prefers crun."""
    hide = "--add" if runtime == "runc" else "--remove"
    vm.run(f"dpkg-divert --local --rename {hide} /usr/bin/crun && systemctl restart coveyd")
    vm.until("covey node ls | grep Ready")
    vm.run(f"covey service create --name limited --limit-memory 64m --limit-cpu 0.5 --limit-pids 50 {WEB}")
    assert f"bin/{runtime} " in vm.run("pgrep -ax conmon")
    vm.until("pgrep -x httpd")
    limits = vm.run(f"cd {CGROUP} && cat memory.max cpu.max pids.max")
    assert limits.splitlines() == [str(64 << 20), "50000 100000", "50"]
    assert vm.run(PROFILE) == "covey-strict (enforce)"
    log = vm.run("journalctl -u coveyd --no-pager | grep -o 'runtime .* by [a-z]*' | tail -1")
    assert log.endswith("v2 by cgroupfs")
    vm.run("covey service rm limited")
    vm.until('[ -z "$(ls /run/covey/runtime)" ]')  # while containers exist, the agent keeps their runtime


def test_the_profiles_deny_what_they_should(vm: Vm) -> None:
    files = " ".join(f"tests/integration/runtime/test_oci_{each}.py" for each in ("apparmor", "confinement"))
    assert "skipped" not in vm.run(f".venv/bin/python -m pytest -q --timeout 900 {files}")


@pytest.mark.parametrize("runtime", ["runc", "crun"])
def test_containers_run_in_user_namespaces(vm: Vm, runtime: str) -> None:
    vm.run(f"dpkg-divert --local --rename {'--add' if runtime == 'runc' else '--remove'} /usr/bin/crun")
    vm.run(".venv/bin/python -m pytest -q --timeout 900 tests/integration/runtime/test_oci_user_namespace.py")


def test_a_database_keeps_its_rows_in_and_out_of_a_user_namespace(vm: Vm) -> None:
    def inside(script: str) -> str:
        return f"covey exec db sh -c {shlex.quote(script)}"

    vm.run(PUSH_MARIADB)
    options = [f"--env={name}={value}" for name, value in MARIADB.env.items()]
    options += [f"--mount=source=db,target={MARIADB.data}", "localhost:5000/test/mariadb:1", *MARIADB.args]
    vm.run(f"covey service create --name db --userns private {shlex.join(options)}")
    for count, (mode, first_id) in enumerate((("private", FIRST_ID), ("host", 0), ("private", FIRST_ID)), 1):
        vm.run(f"covey service update --userns {mode} db")
        vm.until(inside(MARIADB.health))
        asked = MARIADB.asking(f"{MARIADB.tick.replace('&', str(count))} {MARIADB.ticks}")
        said = vm.run(inside(f"cat /proc/self/uid_map /proc/self/attr/current; {asked}")).split()
        assert (said[1], said[3], said[-2]) == (str(first_id), "covey-strict", str(count))
    assert vm.run(f"find /var/lib/covey/volumes -uid +{FIRST_ID - 1}") == ""
    vm.run("covey service rm db")


def test_why_says_that_the_node_allows_no_user_namespaces(vm: Vm) -> None:
    before = vm.run("sysctl -n user.max_user_namespaces && sysctl -qw user.max_user_namespaces=0")
    try:
        vm.run(f"covey service create --detach --name odd --userns private {TOOLS}")
        vm.until("covey service why odd | grep 'could not make a user namespace'")
    finally:
        vm.run(f"sysctl -qw user.max_user_namespaces={before}; covey service rm odd")


def test_a_published_port_answers(vm: Vm) -> None:
    vm.run(f"covey service create --name web --replicas 2 --publish 8080:80 {WEB}")
    assert "version=1" in vm.until(ANSWERS)


def test_a_task_mounts_an_nfs_export(vm: Vm) -> None:
    vm.run(
        "mkdir -p /srv/nfs /mnt/nfs /etc/nfs.conf.d && echo '/srv/nfs *(rw,no_root_squash,fsid=0)' >/etc/exports && "
        "printf '[nfsd]\\ngrace-time=10\\nlease-time=10\\n' >/etc/nfs.conf.d/short.conf && systemctl restart nfs-server"
    )
    vm.run(f"covey volume create -o type=nfs -o device=:/ -o o=addr={ADDRESS},nfsvers=4 shared")
    write = "sh -c 'echo written >/data/file; idle'"
    vm.run(f"covey service create --name files --mount source=shared,target=/data {TOOLS} {write}")
    assert vm.until("cat /srv/nfs/file") == "written"
    vm.run("covey service rm files")


def test_a_dead_file_server_holds_up_no_other_task(vm: Vm) -> None:
    vm.run(f"mount -t nfs4 {ADDRESS}:/ /mnt/nfs && systemctl stop nfs-server")
    bound = "--mount type=bind,source=/mnt/nfs,target=/data"
    vm.run(f"covey service create --detach --name dead --replicas 5 {bound} {TOOLS}")
    vm.run(f"covey service create --name other {TOOLS}")
    vm.until("covey service ps --no-trunc dead | grep 'bind source /mnt/nfs of /data has not answered'")
    vm.run("covey service rm dead other && systemctl start nfs-server && umount -l /mnt/nfs")


def test_ports_answer_beside_other_firewalls(vm: Vm) -> None:
    """A client from outside, whose packets are forwarded, asks before and after the host has followed Covey's advice."""
    vm.run(
        "ip netns add client && ip link add out0 type veth peer eth0 netns client && ip link set out0 up && "
        "ip address add 198.51.100.1/24 dev out0 && ip -n client address add 198.51.100.2/24 dev eth0 && "
        "ip -n client link set eth0 up && ip -n client route add default via 198.51.100.1"
    )
    outside = f"ip netns exec client {ANSWERS}"
    assert "version=1" in vm.run(outside)
    vm.run("systemctl start firewalld")
    follow_advice(vm, "firewalld")
    assert "version=1" in vm.run(outside)
    # Docker forbids to forward if it is the one who turns that on, as at a boot. Here Covey may be quicker.
    vm.run("systemctl stop firewalld && systemctl start docker && iptables -P FORWARD DROP")
    vm.until(f"! {outside}")
    follow_advice(vm, "DOCKER-USER")
    assert "version=1" in vm.run(outside)
    vm.run("systemctl stop docker.socket docker && iptables -P FORWARD ACCEPT")


def test_an_allow_list_holds_behind_ufw(vm: Vm) -> None:
    """ufw's rules for ports do not see published ones, so only the list keeps out the client of the test above."""
    outside = f"ip netns exec client {ANSWERS}"
    vm.run("iptables -F DOCKER-USER")  # what that test has accepted there comes before the rules of ufw
    vm.run("ufw default allow incoming && ufw deny 8080/tcp && ufw --force enable")
    try:
        vm.until(f"! {outside}")
        vm.run("ufw route allow in on covey_gw0 && ufw route allow out on covey_gw0")
        vm.run("ufw route allow in on covey_in0 && ufw route allow out on covey_in0 && ufw reload")
        assert "version=1" in vm.until(outside)
        vm.run("covey service update --allow-from 198.51.100.3 web")
        vm.until(f"! {outside}")
        vm.run(f"ufw reload && ! {outside} && {ANSWERS.replace(ADDRESS, '127.0.0.1')}")
        vm.run("covey service update --allow-from 198.51.100.2 web")
        assert "version=1" in vm.until(outside)
    finally:
        vm.run("ufw --force disable && covey service update --allow-from any web")


def follow_advice(vm: Vm, of: str) -> None:
    """Wait for remarks on a firewall, run the commands that they give, and wait until the remarks are gone."""
    remarks = "covey node inspect --pretty vm"
    vm.until(f"{remarks} | grep {of}")
    vm.run(f"{remarks} | sed -n '/{of}/s/.*; run: //p' | sh -ex")
    vm.until(f"! {remarks} | grep {of}")


def test_services_are_back_after_a_reboot(vm: Vm) -> None:
    """Unlike in `tests/hosts`, the kernel loses its modules, settings and AppArmor profiles."""
    vm.reboot()
    assert "version=1" in vm.until(ANSWERS)
    assert vm.run(PROFILE) == "covey-strict (enforce)"


def test_no_daemon_of_the_tests_starts_at_boot(vm: Vm) -> None:
    assert vm.run("systemctl is-enabled pdns etcd prometheus postgresql | sort -u") == "disabled"
