"""A cluster of the planners in which a test takes the steps of `covey volume move` and `use`."""

from collections.abc import Callable
from typing import TypeVar

from msgspec.structs import replace

from covey.ids import new_id
from covey.model.volume_moves import PlannedMove
from manager.control.volumes.move_plan import plan_moves
from manager.control.volumes.moves import begin_move, end_move, renew_move
from manager.control.volumes.other_copy import Switched, use_volume
from manager.store.draft import Draft
from tests.support.planners.data_cluster import DataCluster

T = TypeVar("T")


class MovingCluster(DataCluster):
    def call(self, change: Callable[[Draft], T]) -> T:
        results = list[T]()
        self.write(lambda draft: results.append(change(draft)))
        return results[0]

    def begin(self, to: str, *names: str, source: str = "") -> PlannedMove:
        (planned,) = plan_moves(self.tables, names or ["data"], to, source)
        return self.begin_planned(planned)

    def begin_planned(self, planned: PlannedMove) -> PlannedMove:
        move = replace(planned, id=new_id(self.rng))
        self.write(lambda draft: begin_move(draft, move))
        return move

    def renew(self, move: PlannedMove) -> str:
        return self.call(lambda draft: renew_move(draft, move))

    def copy(self, move: PlannedMove) -> None:
        """Create the targets, wait as the command does, and fill them."""
        for name in move.volumes:
            self.volume(move.to_node_id, name)
        self.run(0.3)
        assert self.renew(move) == ""
        for name in move.volumes:
            self.volume(move.to_node_id, name, used=True)

    def end(self, move: PlannedMove, *, verified: bool = True) -> bool:
        return self.call(lambda draft: end_move(draft, move, verified=verified))

    def complete(self, move: PlannedMove) -> None:
        self.copy(move)
        assert self.end(move)
        self.run(1)

    def move(self, to: str, *names: str, source: str = "") -> PlannedMove:
        move = self.begin(to, *names, source=source)
        self.complete(move)
        return move

    def use(self, node_id: str, name: str = "data", source: str = "") -> Switched:
        done = self.call(lambda draft: use_volume(draft, name, node_id, source, self.rng, self.now_ns()))
        self.run(1)
        return done
