"""A web server that fails as the path of a request says, and writes what it gets and sees to a file, a line for each.

Standard library only. `/exit` ends the process, `/close` and `/reset` the connection; `/junk` is not HTTP; `/wait` never
answers, and `/stream` never ends its answer. `/many` has 200 headers. Any other path gets 200 once its body is read.
"""

import os
import socket
import struct
import sys
import threading
import time
from contextlib import suppress


def note(line: str) -> None:
    with open(sys.argv[3], "a") as notes:
        notes.write(f"{line}\n")


def serve(client: socket.socket) -> None:
    with client, client.makefile("rb") as stream, suppress(ConnectionError):
        while first := stream.readline():
            path, length = first.split()[1].decode().partition("?")[0], 0
            while line := stream.readline().strip().lower():
                length = int(line[15:]) if line.startswith(b"content-length:") else length
            note(f"got {path}")
            if path == "/unread":
                time.sleep(0.1)  # until the buffers on the way are full
                return
            while length and (data := stream.read(min(length, 1 << 20))):
                length -= len(data)
            if not answer(client, path):
                return


def answer(client: socket.socket, path: str) -> bool:
    """Tell whether the connection stays open."""
    if path == "/exit":
        os._exit(1)
    if path == "/reset":
        client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    elif path == "/junk":
        client.sendall(b"junk\r\n\r\n")
    elif path in ("/wait", "/stream"):
        client.sendall(b"HTTP/1.1 200 OK\r\n\r\nfirst" if path == "/stream" else b"")
        with suppress(ConnectionError):
            client.recv(1)
        note(f"left {path}")
    elif path != "/close":
        many = b"X-Many: a\r\n" * (200 if path == "/many" else 0)
        client.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n" + many + b"\r\n")
        return True
    return False


if __name__ == "__main__":
    listener = socket.create_server((sys.argv[1], int(sys.argv[2])))
    while True:
        threading.Thread(target=serve, args=(listener.accept()[0],), daemon=True).start()
