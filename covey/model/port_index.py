"""Finds published ports by their numbers. A range has thousands, so comparing all pairs would take minutes."""

from collections.abc import Iterable

from .specs import PortConfig


class PortIndex:
    """Some published ports."""

    def __init__(self, ports: Iterable[PortConfig]) -> None:
        self._by_number = dict[int, list[PortConfig]]()
        for port in ports:
            self._by_number.setdefault(port.published_port, []).append(port)

    def meets(self, port: PortConfig) -> bool:
        """Tell whether `PortConfig.meets` holds for one of them."""
        return any(map(port.meets, self._by_number.get(port.published_port, ())))

    def excludes(self, port: PortConfig) -> bool:
        """Tell whether `PortConfig.excludes` holds for one of them."""
        return any(map(port.excludes, self._by_number.get(port.published_port, ())))
