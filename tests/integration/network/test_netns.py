"""Network namespaces by path, on the real kernel."""

import os
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from agent.network.io.netns_channels import NetnsChannels
from covey.io import netns
from tests.support.processes.pinned_process import pin_process

pytestmark = pytest.mark.root


def own() -> int:
    return os.stat("/proc/thread-self/ns/net").st_ino


@pytest.fixture
def path(tmp_path: Path):  # type: ignore[no-untyped-def]
    place = tmp_path / "netns" / "one"
    yield place
    netns.delete(place)


def test_a_namespace_is_made_entered_and_left(path: Path) -> None:
    def visit() -> None:
        before = own()
        netns.create(path)
        assert netns.exists(path)
        inside = netns.call_inside(path, own)
        assert inside == path.stat().st_ino
        assert inside != before
        assert own() == before
        assert netns.call_inside(None, own) == before

    visit()
    netns.delete(path)
    with ThreadPoolExecutor(1) as pool:  # only the main thread has another one enter
        pool.submit(visit).result()


def test_who_may_not_enter_is_told_so(path: Path) -> None:
    netns.create(path)
    attempt = """
import os, sys, threading
from pathlib import Path
from covey.io import netns
from tests.support.processes.pinned_process import pin_process
os.setuid(65534)
for attempt in (lambda: netns._unshare_onto(Path("/nowhere")), lambda: netns.call_inside(Path(sys.argv[1]), os.getpid)):
    try:
        attempt()
    except OSError as error:
        print(error.strerror)
"""
    path.parent.parent.chmod(0o755)
    done = subprocess.run([sys.executable, "-c", attempt, path], capture_output=True, text=True, check=True)
    assert "covey needs root" in done.stdout
    assert done.stdout.count("\n") == 2


def test_a_socket_stays_where_it_was_opened(path: Path) -> None:
    netns.create(path)
    with (
        netns.socket_inside(path, socket.AF_INET, socket.SOCK_DGRAM) as inside,
        pytest.raises(OSError, match="unreachable"),
    ):
        inside.connect(("192.0.2.1", 9))  # a new namespace has no route at all


def test_an_error_inside_comes_out_and_the_thread_is_home_again(path: Path) -> None:
    netns.create(path)
    with pytest.raises(ZeroDivisionError):
        netns.call_inside(path, lambda: 1 // 0)
    home = netns.call_inside(path, own)
    assert home == path.stat().st_ino
    assert netns.call_inside(None, own) == own()


def test_a_taken_path_is_refused_and_left_alone(path: Path) -> None:
    netns.create(path)
    inode = path.stat().st_ino
    with pytest.raises(FileExistsError):
        netns.create(path)
    assert path.stat().st_ino == inode


def test_delete_is_idempotent_and_clears_what_a_reboot_left(path: Path) -> None:
    netns.create(path)
    netns.delete(path)
    netns.delete(path)
    assert not path.exists()
    path.touch()  # what remains of a bind mount once the mount is gone
    assert not netns.exists(path)
    netns.delete(path)
    assert not path.exists()


def test_the_namespace_we_are_in_gets_no_name(path: Path) -> None:
    """A pid can be reused by a process of the host, whose namespace must not be removed as ours."""
    netns.create(path)
    inode = path.stat().st_ino
    with pytest.raises(PermissionError, match="the host's own network namespace"):
        netns.bind(path, pin_process(os.getpid()))
    assert path.stat().st_ino == inode
    assert list(NetnsChannels(path.parent).misplaced({path.name: pin_process(os.getpid())})) == []


def test_a_process_is_not_confused_with_a_later_one_of_the_same_pid(path: Path) -> None:
    """The later process may be in another container's namespace, which must not get the first one's name."""
    netns.create(path)
    other = path.with_name("other")
    netns.create(other)
    with subprocess.Popen(["nsenter", f"--net={other}", "sleep", "600"]) as later:
        try:
            here = pin_process(later.pid)
            while not netns.contains(other, here):
                pass
            gone = netns.PinnedProcess(here.pid, here.start_ticks - 1)
            assert list(NetnsChannels(path.parent).misplaced({path.name: here})) == [path.name]
            assert list(NetnsChannels(path.parent).misplaced({path.name: gone})) == []
            with pytest.raises(ProcessLookupError):
                netns.bind(path, gone)
            NetnsChannels(path.parent).rebind({path.name: gone})
            assert not netns.contains(path, here)
            NetnsChannels(path.parent).rebind({path.name: here})
            assert netns.contains(path, here)
        finally:
            later.kill()
            netns.delete(other)
