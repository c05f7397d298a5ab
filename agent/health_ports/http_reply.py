"""Writes HTTP responses for the agent's health ports, which only answer GET. The agent does not import aiohttp."""

from http import HTTPStatus


def http_reply(request: bytes, status: HTTPStatus, content_type: str, body: bytes) -> bytes:
    """Return the whole response to a request, after which the connection ends.

    Methods other than GET and HEAD get 405.
    """
    method = request.split(b" ", 1)[0]
    if method not in {b"GET", b"HEAD"}:
        status = HTTPStatus.METHOD_NOT_ALLOWED
    head = (
        f"HTTP/1.1 {status.value} {status.phrase}\r\nContent-Type: {content_type}\r\n"
        f"Content-Length: {len(body)}\r\nCache-Control: no-store\r\nConnection: close\r\n"
        + ("Allow: GET, HEAD\r\n" if status is HTTPStatus.METHOD_NOT_ALLOWED else "")
        + "\r\n"
    )
    return head.encode() + (b"" if method == b"HEAD" else body)
