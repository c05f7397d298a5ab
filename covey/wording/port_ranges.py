"""Joins published ports into ranges again, because thousands would fill the screen. Pure."""

from collections.abc import Iterator, Sequence

from covey.model.specs import PortConfig

_SINGLE_MAX = 10  # so many ports are shown one by one
_STEPS = ((1, 1), (1, 0), (0, 1))  # of the published number and the target, within a range


def port_ranges(ports: Sequence[PortConfig]) -> Iterator[tuple[PortConfig, str, str]]:
    """Yield the first port of each range, its published numbers (empty if not chosen yet), and its targets."""
    runs, latest = list[list[PortConfig]](), dict[object, list[PortConfig]]()
    for port in ports:
        kind = port.protocol, port.publish_mode, port.published_address
        if len(ports) <= _SINGLE_MAX or kind not in latest or not _continues(latest[kind], port):
            latest[kind] = []
            runs.append(latest[kind])
        latest[kind].append(port)
    for first, last in ((run[0], run[-1]) for run in runs):
        published = _span(first.published_port, last.published_port) if first.published_port else ""
        yield first, published, _span(first.target_port, last.target_port)


def _continues(run: Sequence[PortConfig], port: PortConfig) -> bool:
    return _step(run[-1], port) in (_STEPS if len(run) == 1 else (_step(run[0], run[1]),))


def _step(before: PortConfig, port: PortConfig) -> tuple[int, int]:
    return port.published_port - before.published_port, port.target_port - before.target_port


def _span(first: int, last: int) -> str:
    return str(first) if first == last else f"{first}-{last}"
