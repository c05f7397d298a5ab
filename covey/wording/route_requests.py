"""A request to a route as one line, for the node's log and for `covey route logs`."""

from covey.v1.route_traffic_pb2 import RouteRequest


def request_text(request: RouteRequest) -> str:
    """Return client, request, status, bytes, time and task, with `-` for what is unknown; then the cause of a failure."""
    words = (
        request.client,
        request.method,
        request.host + request.path,
        str(request.status or ""),
        f"{request.size}B",
        f"{request.duration_ms}ms",
        request.task,
    )
    line = " ".join(word or "-" for word in words)
    return f"{line} ({request.cause})" if request.cause else line
