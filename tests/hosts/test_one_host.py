"""coveyd with systemd, journald, both runtimes and Debian 13's HAProxy. The tests share one host, in their order."""

import json
from pathlib import Path

import pytest

from tests.support.hosts.machine_state import machine_state
from tests.support.hosts.systemd_hosts import APT, TOOLS, WEB, Host, Hosts

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]
ADDRESS = "192.0.2.1"
ANSWERS = f"curl -sf -m 5 http://{ADDRESS}:8080/"
PIDS = "pgrep -x httpd | xargs"
CGROUP = "$(grep ^0:: /proc/$(pgrep -xo httpd)/cgroup)"
BY_ROUTE = f"curl -sf -m 20 --cacert /tmp/routes.pem --resolve shop.test:443:{ADDRESS} https://shop.test/"
OURS = "pgrep -u haproxy -f /run/covey/proxy"
ASK = (
    "python3 -c \"import socket; s = socket.socket(socket.AF_UNIX); s.connect('/run/covey/proxy.sock'); {}\""
)
SERVERS = ASK.format("s.send(b'show stat -1 4 -1\\n'); print(s.makefile().read())") + " | grep -c '^r'"


@pytest.fixture(scope="module", autouse=True)
def machine_before() -> dict[str, object]:
    return machine_state()


@pytest.fixture(scope="module")
def host(hosts: Hosts, package: Path) -> Host:
    return hosts.cluster(package)[0]


@pytest.mark.parametrize("runtime", ["crun", "runc"])
def test_a_runtime_runs_containers(host: Host, runtime: str) -> None:
    """A new host gets crun alone. The later tests have both, and the agent prefers crun."""
    if runtime == "runc":
        host.run("! command -v runc")
        host.run(f"{APT} install --no-install-recommends runc")
        host.run("dpkg-divert --local --rename --add /usr/bin/crun")
        host.reboot()
        host.until("covey node ls | grep Ready")
    host.run(f"printf %s marked-value | covey secret create {runtime} -")
    options = f"--init --health-cmd true --health-interval 1s --secret source={runtime},env=A"
    host.run(f"covey service create --name probe {options} {TOOLS} idle")
    assert f"bin/{runtime} " in host.run("pgrep -ax conmon")
    assert host.run("covey exec probe sh -c 'echo $A; cat /proc/1/environ' | grep -ac marked-value") == "2"
    # Unlike runc, crun keeps a copy of a container's specification.
    (place,) = host.run("grep -rlFs -D skip marked-value /run/covey /var/lib/covey || true").split()
    assert place.startswith("/run/covey/files/")
    assert "/dev/pts/" in host.run("covey exec -t probe tty")
    assert host.attempt("covey exec probe sh -c 'exit 3'").returncode == 3
    assert host.attempt(f"covey run --rm {TOOLS} sh -c 'exit 7'").returncode == 7
    host.run("covey service rm probe")
    host.until("! pgrep -x conmon")
    host.run("dpkg-divert --local --rename --remove /usr/bin/crun && systemctl restart coveyd")
    host.until("covey node ls | grep Ready")


def test_lines_reach_the_journal_with_their_fields(host: Host) -> None:
    tag = "covey" + host.run("date +%s")
    label = """--label "my.team=$(printf 'a\\nPRIORITY=0')" --log-opt labels=my.team"""
    script = "echo out; sleep 1; echo err >&2; sleep 1; printf %020000d 0"
    options = f"--name {tag} --log-driver journald --log-opt 'tag={{{{.Name}}}}' {label}"
    host.run(f"covey run {options} {TOOLS} sh -c '{script}' >/dev/null")
    try:
        host.until(f"journalctl -t {tag} CONTAINER_PARTIAL_LAST=true -q | grep -q .")
        entries = [
            json.loads(line) for line in host.run(f"journalctl -a -o json CONTAINER_NAME={tag}").splitlines()
        ]
        assert [(each["MESSAGE"], each["PRIORITY"]) for each in entries] == [
            ("out", "6"),
            ("err", "3"),
            ("0" * 16384, "6"),
            ("0" * 3616, "6"),
        ]
        assert (entries[0]["MY_TEAM"], entries[0]["IMAGE_NAME"]) == ("a\nPRIORITY=0", TOOLS)
        assert "out" in host.run(f"covey logs {tag} | head -c 100")
    finally:
        host.run(f"covey rm {tag}")


def test_syslog_without_an_address_goes_to_the_host(host: Host) -> None:
    tag = "covey" + host.run("date +%s")
    host.run(
        f"covey run --rm --log-driver syslog --log-opt tag={tag} --log-opt syslog-facility=local1 {TOOLS} echo hello"
    )
    assert host.until(f"journalctl -q -o cat -t {tag} SYSLOG_FACILITY=17 | grep .") == "hello"


def test_the_proxy_outlives_coveyd_and_ends_with_the_last_route(host: Host) -> None:
    host.run(f"covey service create --name shop --route shop.test=80 --route shop.test/api=80 {WEB}")
    try:
        host.until("covey route ca >/tmp/routes.pem")
        assert "version=1" in host.until(BY_ROUTE)
        pid = host.run(OURS)
        host.run("systemctl stop coveyd")
        assert "version=1" in host.run(f"{BY_ROUTE}; systemctl start coveyd")
        host.until("covey node ls | grep -i ready")
        host.run("covey service update --env-add A=1 --route-rm shop.test/api --route-add new.test=80 shop")
        host.until(BY_ROUTE.replace("shop.test", "new.test"))
        host.run("covey service update --route-add new.test/a=80,sticky=true,hsts=1h,strip-prefix=true shop")
        stripped = BY_ROUTE.replace("shop.test", "new.test").replace("-sf", "-sfi") + "a"
        host.until(f"[ $({stripped} | grep -c -e version=1 -e covey_task= -e max-age=3600) = 3 ]")
        host.run("covey service update --route-rm new.test --route-rm new.test/a shop")
        host.until(f"[ $({SERVERS}) = 1 ]")
        assert "No problems" in host.run("covey system audit --local")
        assert host.run(OURS) == pid
        assert host.run("covey node inspect h1 | grep -c 'proxy-\\|certificate-refused' || true") == "0"
    finally:
        host.run("covey service rm shop; rm -f /tmp/routes.pem")
    host.until(f"! {OURS} && ! pgrep -x httpd")


def test_containers_outlive_coveyd(host: Host) -> None:
    host.run(f"covey service create --name web --replicas 2 --publish 8080:80 {WEB}")
    pids = host.run(PIDS)
    assert "version=1" in host.until(ANSWERS)
    host.run("systemctl restart coveyd")
    host.run("systemctl kill -s KILL --kill-whom=main coveyd")
    host.until("systemctl is-active coveyd && covey node ls | grep -i ready")
    assert host.run(PIDS) == pids
    assert "version=1" in host.until(ANSWERS)


def test_systemd_makes_the_cgroups_below_a_slice(host: Host) -> None:
    host.run("mkdir -p /etc/covey && echo 'cgroup-parent = \"covey.slice\"' >/etc/covey/coveyd.toml")
    host.run("systemctl restart coveyd")
    host.until("covey service restart web")
    assert "/covey.slice/covey-" in host.run(f"echo {CGROUP}")
    on_term = "sh -c 'trap \"exit 0\" TERM; sleep 1d & wait'"
    host.run(f"covey service create --name ends-well --restart-condition on-failure {TOOLS} {on_term}")


def test_services_are_back_after_a_reboot(host: Host) -> None:
    """The containers are stopped in order, by coveyd and not by systemd, and the address comes later than coveyd."""
    host.run("systemctl mask -q systemd-networkd{,-wait-online}.service")
    host.reboot()
    host.until("systemctl is-active coveyd")
    assert ADDRESS not in host.run("ip address")
    host.run(
        "systemctl unmask -q systemd-networkd{,-wait-online}.service && systemctl start systemd-networkd"
    )
    assert "this host is stopping: stopping its containers" in host.run("journalctl -b -1 -u coveyd")
    assert "version=1" in host.until(ANSWERS)
    assert "all containers of its node were stopped" in host.run("covey service ps --no-trunc web")
    host.until("covey service ls | grep 'ends-well .* 1/1'")


def test_a_wrong_setting_ends_coveyd(host: Host) -> None:
    host.run("cp /etc/covey/coveyd.toml /tmp && echo 'cpus = -1' >>/etc/covey/coveyd.toml")
    assert host.run("systemctl restart coveyd 2>/dev/null || systemctl is-failed coveyd") == "failed"
    host.run("cp /tmp/coveyd.toml /etc/covey && systemctl restart coveyd")


def test_a_command_that_was_paused_ends(host: Host) -> None:
    """systemd pauses all processes at a shutdown. A command of a test that hung then would block the reboot."""
    resume = "until grep -q stopped /proc/$$/status; do sleep 0.1; done; sleep 1; kill -CONT $$"
    assert host.attempt(f"({resume}) & kill -STOP $$; exit 7", timeout_s=60).returncode == 7


def test_the_machine_is_unchanged(hosts: Hosts, host: Host, machine_before: dict[str, object]) -> None:
    own = "-path /proc/sys/net -o -path /sys/fs/cgroup -o -name boot_id"
    assert (
        host.run(f"find /proc/sys /sys -ignore_readdir_race \\( {own} \\) -prune -o -type f -writable -print")
        == ""
    )
    assert host.run("find /dev -type b") == ""
    hosts.down()
    after = machine_state()  # it has more entries if the kernel has loaded a module
    assert {name: after.get(name) for name in machine_before} == machine_before
    assert hosts.folder.name not in Path("/proc/mounts").read_text()
    assert not hosts.folder.exists()
