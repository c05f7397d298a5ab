"""A virtual Debian with systemd for all tests of a run: see `vm.sh`. It is emulated, so everything takes its time.

Each run starts from a fresh disk, with the package of the checkout. To look around in the host:

    tests/vm/vm.sh build && tests/vm/vm.sh up
    tests/vm/vm.sh run 'apt-get install -y /root/dist/covey_*.deb && systemctl status coveyd'
    tests/vm/vm.sh down
"""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.waiting import wait_until

SCRIPT = Path(__file__).with_name("vm.sh")
BUILD_S, COMMAND_S, UNTIL_S, ANSWER_S = 3600, 1800, 840, 30
ADDRESS = "192.0.2.10"
APT = "DEBIAN_FRONTEND=noninteractive apt-get -qy -o Dpkg::Use-Pty=0"
# The host's only interface. After a boot it comes later than coveyd, as some do.
LAN = f"""
cat >/etc/systemd/system/lan.service <<END
[Unit]
After=coveyd.service
[Service]
Type=oneshot
ExecStartPre=sleep 5
ExecStartPre=ip link add lan0 up type veth peer lan1
ExecStartPre=ip link set lan1 up
ExecStart=ip address add {ADDRESS}/24 dev lan0
[Install]
WantedBy=multi-user.target
END
systemctl daemon-reload && systemctl enable -q --now lan
mkdir -p /var/log/journal && journalctl --flush  # the log outlives a reboot
"""
# It is not enabled: after a reboot, services must come back from the images that the host has.
REGISTRY = """
systemctl start docker-registry
until curl -sf localhost:5000/v2/ >/dev/null; do sleep 1; done
"""
IMAGES = f"""
sed -i '/^auth:/,$d' /etc/docker/registry/config.yml  # Debian's wants a password
{REGISTRY}
.venv/bin/python -c '
from devcluster.images import samples
from devcluster.paths import image_cache
samples.write_all(image_cache())  # or a dev cluster would build them again, while its nodes start
for name in ("demo/web:1", "demo/tools:1"):
    samples.push(name, image_cache(), "localhost:5000", [])'
"""


class Vm:
    """The virtual host."""

    @contextmanager
    def booted(self) -> Iterator[None]:
        """Boot it as it was made, and end it afterwards."""
        try:
            subprocess.run([SCRIPT, "up"], timeout=BUILD_S, check=True)
            yield
        finally:
            subprocess.run([SCRIPT, "down"], timeout=COMMAND_S, check=True)

    def run(self, command: str, timeout_s: float = COMMAND_S) -> str:
        """Run a line of shell as root; returns what it prints. It must succeed."""
        done = subprocess.run(
            [SCRIPT, "run", command], stdout=subprocess.PIPE, text=True, timeout=timeout_s, check=False
        )
        assert done.returncode == 0, f"{command}\n{done.stdout}"
        return done.stdout.strip()

    def until(self, command: str) -> str:
        """Repeat a line of shell until it succeeds; returns what it prints then.

        The host itself gives up, as it runs one line at a time: an endless one would fail all later tests.
        The pauses grow, because each try takes the only processor from what it waits for.
        """
        pause = "sleep $((SECONDS < 60 ? 1 + SECONDS / 2 : 30))"
        return self.run(f"until {command}; do ((SECONDS < {UNTIL_S})) || exit 1; {pause}; done")

    def reboot(self) -> None:
        """Boot it anew, and wait until it has. While it goes down, it may not answer."""
        boot = "cat /proc/sys/kernel/random/boot_id"
        before = self.run(boot)
        self._try("systemctl reboot")
        wait_until("the host to boot", lambda: self._try(boot) not in ("", before), COMMAND_S)

    def _try(self, command: str) -> str:
        argv = ["timeout", str(ANSWER_S), SCRIPT, "run", command]
        return subprocess.run(argv, capture_output=True, text=True, check=False).stdout.strip()


@pytest.fixture(scope="session")
def blank_host() -> Iterator[Vm]:
    """The virtual host with its address and its registry, whether or not it has Covey."""
    subprocess.run([SCRIPT, "build"], timeout=BUILD_S, check=True)
    host = Vm()
    with host.booted():
        host.run(LAN)
        host.run(IMAGES)
        yield host


@pytest.fixture(scope="session")
def installed(blank_host: Vm) -> Vm:
    """The virtual host, with Covey installed as `docs/how-to/deploy-on-hosts.md` says, in a cluster of its own."""
    blank_host.run(f"{APT} install /root/dist/covey_*.deb")
    # An emulated host is slow enough to count as down, and would lose its tasks.
    blank_host.run(f"covey info && covey init --advertise-addr {ADDRESS} --dispatcher-heartbeat 1m")
    return blank_host


@pytest.fixture(scope="module")
def vm(installed: Vm) -> Vm:
    """That host, once it is ready: the file before may have ended with a start of coveyd."""
    installed.until("covey node ls | grep Ready")
    return installed
