"""The package for arm64, in a Debian whose programs are emulated: see `arm64.sh`. The tests go in their order.

That Debian has no systemd and no kernel of its own, so no container runs. It needs none of the other tests' hosts.

With `VM_PACKAGES=dist` they take packages that are built already. They install `qemu-user-static`; on Linux 6.7 or
newer, they register it only in their own namespace.
"""

import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.vm.conftest import APT, BUILD_S, COMMAND_S, UNTIL_S

pytestmark = [pytest.mark.root, pytest.mark.timeout(4 * 3600)]
ROOT = Path(__file__).parents[2]
SCRIPT = Path(__file__).with_name("arm64.sh")
APT_AS_ROOT = f"{APT} -o APT::Sandbox::User=root"  # the user namespace has no other user
PAGE_BYTES = 16384  # the kernel of a Raspberry Pi 5 loads no library that is aligned to less
COMPILED_CODE = """
import platform, _cffi_backend, aiohttp._http_parser, google._upb._message, grpc, msgspec, numpy, re2, watchfiles, yaml
from backports import zstd
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
key = Ed25519PrivateKey.generate()
key.public_key().verify(key.sign(b"text"), b"text")
assert (numpy.ones((9, 9)) @ numpy.ones(9)).sum() == 81
assert re2.fullmatch("a+", "aaa")
assert zstd.decompress(zstd.compress(b"text")) == b"text"
assert yaml.load(msgspec.json.encode([1]), yaml.CSafeLoader) == [1]
print(platform.machine())
"""


@dataclass(frozen=True)
class Debian:
    """An emulated system. `folder` has its files in `root`, and the package."""

    system: str
    folder: Path

    def run(self, command: str) -> str:
        """Run lines of shell as root; returns what they print. Each must succeed, and their processes end with them."""
        argv = [str(SCRIPT), "run", self.system, str(self.folder), command]
        done = subprocess.run(argv, capture_output=True, text=True, timeout=COMMAND_S, check=False)
        assert done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}"
        return done.stdout.strip()


@pytest.fixture(scope="module", params=["debian12", "debian13"])
def debian(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Debian]:
    """It has the package of this checkout installed, or the one in the folder that `VM_PACKAGES` names."""
    made = Debian(request.param, tmp_path_factory.mktemp("arm64"))
    try:
        subprocess.run([SCRIPT, "build", made.system], timeout=BUILD_S, check=True)
        if built := os.environ.get("VM_PACKAGES"):
            (package,) = Path(built).glob(f"covey_*+{made.system}_arm64.deb")
            shutil.copy(package, made.folder)
        else:
            build = [str(ROOT / "deploy/deb/build-for.sh"), made.system, str(made.folder)]
            subprocess.run(build, env=os.environ | {"ARCH": "arm64"}, timeout=BUILD_S, check=True)
        made.run(f"{APT_AS_ROOT} install /mnt/covey_*_arm64.deb")
        yield made
    finally:
        shutil.rmtree(made.folder)


def test_all_libraries_are_for_arm64_and_need_only_what_the_package_depends_on(debian: Debian) -> None:
    bundled = list((debian.folder / "root/usr/lib/covey/package/lib").rglob("*.so*"))
    argv = ["readelf", "--wide", "--file-header", "--segments", "--dynamic", *map(str, bundled)]
    headers = subprocess.check_output(argv, env=os.environ | {"LC_ALL": "C"}, text=True, timeout=COMMAND_S)
    assert set(re.findall(r"Machine: +(.*)", headers)) == {"AArch64"}
    assert min(int(each, 16) for each in re.findall(r"(?m)^ +LOAD .* (\w+)$", headers)) >= PAGE_BYTES
    needed = set(re.findall(r"Shared library: \[(.*)\]", headers)) - {each.name for each in bundled}
    owners = debian.run("dpkg-query --search " + " ".join(f"'*/{name}'" for name in needed))
    depends = debian.run("dpkg-query --show --showformat '${Depends}' covey").split(", ")
    assert {line.partition(":")[0] for line in owners.splitlines()} <= {each.split()[0] for each in depends}


def test_the_compiled_libraries_work(debian: Debian) -> None:
    assert debian.run(f"/usr/lib/covey/current/bin/python -c '{COMPILED_CODE}'") == "aarch64"


def test_the_command_uses_the_bytecode_of_the_build(debian: Debian) -> None:
    told = debian.run("PYTHONVERBOSE=1 covey --version 2>&1")
    assert "covey, version" in told
    assert re.search(r"matches \S+/cli/app.py", told)


def test_coveyd_answers(debian: Debian) -> None:
    debian.run(f"""
        coveyd >&2 &
        until [ -S /run/covey/covey.sock ]; do kill -0 $!; ((SECONDS < {UNTIL_S})); sleep 1; done
        until covey info; do kill -0 $!; ((SECONDS < {UNTIL_S})); sleep 1; done
    """)


def test_a_purge_removes_the_programs(debian: Debian) -> None:
    debian.run(f"{APT_AS_ROOT} purge covey")
    debian.run("! test -e /usr/lib/covey && ! test -L /usr/bin/covey")
