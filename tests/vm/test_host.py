"""What only a host with systemd and a full kernel can show. The tests share one cluster, in their order."""

import pytest

from tests.vm.conftest import ADDRESS, Vm

pytestmark = [pytest.mark.root, pytest.mark.timeout(4 * 3600)]
WEB, TOOLS = "localhost:5000/demo/web:1", "localhost:5000/demo/tools:1"
ANSWERS = f"curl -sf -m 5 http://{ADDRESS}:8080/cgi-bin/index.cgi"
PIDS = "pgrep -x httpd | xargs"
CGROUP = "/sys/fs/cgroup/$(cut -d: -f3 /proc/$(pgrep -xo httpd)/cgroup)"


def test_containers_outlive_coveyd(vm: Vm) -> None:
    vm.run(f"covey service create --name web --replicas 2 --limit-memory 64m --publish 8080:80 {WEB}")
    pids = vm.run(PIDS)
    assert "version=1" in vm.until(ANSWERS)
    vm.run("systemctl restart coveyd")
    vm.run("systemctl kill -s KILL --kill-whom=main coveyd")
    vm.until("systemctl is-active coveyd && covey node ls | grep -i ready")
    assert vm.run(PIDS) == pids
    assert "version=1" in vm.until(ANSWERS)


def test_containers_have_limits_and_a_profile(vm: Vm) -> None:
    assert vm.run(f"cat {CGROUP}/memory.max") == str(64 << 20)
    assert vm.run("cat /proc/$(pgrep -xo httpd)/attr/current") == "covey-default (enforce)"
    log = vm.run("journalctl -u coveyd --no-pager | grep -o 'runtime .* by [a-z]*' | tail -1")
    assert "crun" in log
    assert log.endswith("v2 by cgroupfs")


def test_a_secret_is_a_variable_with_crun(vm: Vm) -> None:
    """Unlike runc, crun keeps a copy of a container's specification."""
    vm.run("printf %s marked-value | covey secret create marked -")
    vm.run(f"covey service create --name variable --secret source=marked,env=A {TOOLS} idle")
    assert (
        vm.run("covey exec variable sh -c 'echo $A; cat /proc/1/environ' </dev/null | grep -ac marked-value")
        == "2"
    )
    (place,) = vm.run("grep -rlFs -D skip marked-value /run/covey /var/lib/covey || true").split()
    assert place.startswith("/run/covey/files/")
    vm.run("covey service rm variable")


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


def test_systemd_makes_the_cgroups_below_a_slice(vm: Vm) -> None:
    vm.run("mkdir -p /etc/covey && echo 'cgroup-parent = \"covey.slice\"' >/etc/covey/coveyd.toml")
    vm.run("systemctl restart coveyd")
    vm.until("covey service restart web")
    assert "/covey.slice/covey-" in vm.run(f"echo {CGROUP}")
    on_term = "sh -c 'trap \"exit 0\" TERM; sleep 1d & wait'"
    vm.run(f"covey service create --name ends-well --restart-condition on-failure {TOOLS} {on_term}")


def test_services_are_back_after_a_reboot(vm: Vm) -> None:
    """The containers are stopped in order, by coveyd and not by systemd, and the network comes later than coveyd."""
    vm.until("covey node ls | grep Ready")
    vm.reboot()
    vm.until("journalctl -u coveyd --no-pager | grep 'this host is stopping: stopping its containers'")
    assert "version=1" in vm.until(ANSWERS)
    assert "all containers of its node were stopped" in vm.run("covey service ps --no-trunc web")
    vm.until("covey service ls | grep 'ends-well .* 1/1'")


def test_a_wrong_setting_ends_coveyd(vm: Vm) -> None:
    vm.run("cp /etc/covey/coveyd.toml /tmp && echo 'cpus = -1' >>/etc/covey/coveyd.toml")
    assert vm.run("systemctl restart coveyd 2>/dev/null || systemctl is-failed coveyd") == "failed"
    vm.run("cp /tmp/coveyd.toml /etc/covey && systemctl restart coveyd")
