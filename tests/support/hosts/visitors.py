"""A program that starts new clients of some names each second, by curl and by Python, until its input ends.

For each request it prints the name, the client, the start, and `ok`, `stalled` or `failed`. A request is stalled if its
first address does not answer within `STALL_S`; a real client would go on waiting.
"""

import select
import socket
import subprocess
import sys
import threading
import time
import urllib.request

STALL_S = 5


def by_curl(name: str) -> str:
    """curl gives the first address half of its time."""
    argv = [
        "curl",
        "-qsf",
        "-o",
        "/dev/null",
        "-w",
        "%{time_connect}",
        "--connect-timeout",
        str(2 * STALL_S + 2),
    ]
    done = subprocess.run([*argv, "-m", "30", f"http://{name}/"], capture_output=True, text=True, check=False)
    if done.returncode == 28 or float(done.stdout) >= STALL_S:
        return "stalled"
    return "failed" if done.returncode else "ok"


def by_python(name: str) -> str:
    began_s = time.monotonic()
    try:
        with urllib.request.urlopen(f"http://{name}/", timeout=STALL_S) as response:
            response.read()
    except OSError:
        return "stalled" if time.monotonic() - began_s >= STALL_S else "failed"
    return "stalled" if time.monotonic() - began_s >= STALL_S else "ok"


def visit(name: str, client: str) -> None:
    began = time.time()
    outcome = by_curl(name) if client == "curl" else by_python(name)
    sys.stdout.write(f"{name} {client} {began} {outcome}\n")


if __name__ == "__main__":
    for each in sys.argv[1:]:
        socket.getaddrinfo(each, 80)
    while not select.select([sys.stdin], [], [], 1)[0]:
        for each in sys.argv[1:]:
            for kind in ("curl", "python"):
                threading.Thread(target=visit, args=(each, kind)).start()
