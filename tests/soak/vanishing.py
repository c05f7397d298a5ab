"""Clients that are killed in the middle of what they do."""

import os
import select
import socket
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress

from tests.soak.shop import DEAF_PORT, FAULTY, FAULTY_MANAGER, WAIT_S, Shop
from tests.support.docker_api.docker_command import environment_for

_FLOOD_BYTES_MAX = 256 << 20
_STALLED_S = 1.5


@contextmanager
def _killed(
    argv: Sequence[str], variables: Mapping[str, str] | None = None
) -> Iterator[subprocess.Popen[bytes]]:
    """Yield a command once it has printed something, which is not read, and kill it after the block."""
    pipe = subprocess.PIPE
    with subprocess.Popen(argv, stdin=pipe, stdout=pipe, stderr=pipe, env=variables, bufsize=0) as command:
        try:
            assert select.select([command.stdout], [], [], WAIT_S)[0], f"{argv} prints nothing"
            assert command.poll() is None, f"{argv} has ended: {command.stderr.read().decode()}"
            yield command
        finally:
            command.kill()


def _covey(shop: Shop, manager: str, *arguments: str) -> list[str]:
    return [sys.executable, "-m", "cli", "-H", f"unix://{shop.dev.paths.socket(manager)}", *arguments]


def _flood(descriptor: int) -> None:
    """Write until all buffers on the way are full."""
    os.set_blocking(descriptor, False)
    sent = 0
    while select.select([], [descriptor], [], _STALLED_S)[1]:
        with suppress(BlockingIOError):
            sent += os.write(descriptor, bytes(1 << 20))
        assert sent < _FLOOD_BYTES_MAX, "the input is taken, although the program reads nothing"


@contextmanager
def watching(shop: Shop) -> Iterator[None]:
    """Have streams open during the block, from a manager that faults end and from one that they spare."""
    with ExitStack() as stack:
        for manager, *arguments in (
            ("m1", "service", "logs", "--follow", "--tail=1", "shop_box"),
            ("m1", "exec", shop.boxes[FAULTY], "yes"),
            (FAULTY_MANAGER, "exec", shop.boxes["w1"], "yes"),
        ):
            stack.enter_context(_killed(_covey(shop, manager, *arguments)))
        yield


def readers(shop: Shop, _number: int, manager: str) -> None:
    box = shop.boxes["w1"]
    for arguments in (
        "service logs --follow shop_box",
        f"exec {box} yes",
        f"attach {box}",
        f"cp {box}:/big -",
        "stats --format json",
        "events --since 10m",
        "route logs",
    ):
        with _killed(_covey(shop, manager, *arguments.split())):
            pass


def writers(shop: Shop, _number: int, manager: str) -> None:
    """They send to a program that reads nothing."""
    box = shop.boxes["w1"]
    with _killed(
        _covey(shop, manager, "exec", "-i", box, "sh", "-c", "echo deaf; exec sleep 60000")
    ) as command:
        _flood(command.stdin.fileno())
    forward = _covey(shop, manager, "port-forward", "--address=127.0.0.1", box, f":{DEAF_PORT}")
    with socket.socket() as connection, _killed(forward) as command:
        connection.settimeout(WAIT_S)
        connection.connect(("127.0.0.1", int(command.stdout.readline().split()[2].rpartition(b":")[2])))
        _flood(connection.fileno())


def runner(shop: Shop, number: int, manager: str) -> None:
    """Its task is removed when the lease ends."""
    run = ("run", "--rm", f"--name=orphan{number}", "--stop-timeout=1", "--constraint=node.hostname==w1")
    with _killed(_covey(shop, manager, *run, shop.dev.tools, "sh", "-c", "echo running; exec idle")):
        pass


def docker_clients(shop: Shop, _number: int, manager: str) -> None:
    for node, arguments in (
        ("w1", f"logs --follow {shop.boxes['w1']}"),
        ("w1", f"exec {shop.boxes['w1']} yes"),
        ("w1", f"stats {shop.boxes['w1']}"),
        (manager, "service logs --follow shop_box"),
        (manager, "events --since 10m"),
    ):
        with _killed(["docker", *arguments.split()], environment_for(shop.dev.paths.docker_socket(node))):
            pass
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(WAIT_S)
        connection.connect(str(shop.dev.paths.docker_socket(manager)))
        connection.sendall(b"POST /services/create HTTP/1.1\r\nHost: docker\r\nContent-Length: 1000\r\n\r\n{")
