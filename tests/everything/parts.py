"""What `make everything` and `make nightly` run: targets of the Makefile, and which of them side by side."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field


@dataclass(frozen=True)
class Part:
    """A target of the Makefile. One that `is_background` has no timeouts, and gets the time that the others leave."""

    target: str
    variables: Mapping[str, int] = field(default_factory=dict)
    is_background: bool = False

    @property
    def command(self) -> str:
        """What runs this part alone, with the same seed."""
        return " ".join((*(f"{name}={value}" for name, value in self.variables.items()), "make", self.target))


Lane = Sequence[Part]
"""Parts that run one after another."""

Stage = Sequence[Lane]
"""Lanes that run side by side. The next stage begins when all have ended."""

_SIM_SEEDS_MAX = 10_000  # so that no two seeds of a run share a seed of the simulation


def everything(seed: int) -> list[Stage]:
    """Every fixed case, and a short run of each search.

    Tests of clusters mostly wait, so those that compute run beside them. `test` and `overload` fill two cores alone.
    They come last: CI runs `test` on each commit, so a failure is more likely in the others.
    """
    faults = Part("faults", {"COVEY_E2E_SEED": seed, "COVEY_FAULTS_PERCENT": 15})
    soak = Part("soak", {"COVEY_E2E_SEED": seed, "COVEY_SOAK_MINUTES": 0})
    fuzz = Part("fuzz", {"COVEY_E2E_SEED": seed, "COVEY_FUZZ_SECONDS": 20})
    return [
        [[Part("campaign")], [Part("newest"), fuzz, faults, Part("clients")], [_sim(seed, 100)]],
        [[soak]],
        [[Part("overload")]],
        [[Part("test")]],
    ]


def nightly(seed: int) -> list[Stage]:
    """The searches at their full lengths. The soak runs alone, since it judges growth by the hour."""
    faults, fuzz, soak = (Part(target, {"COVEY_E2E_SEED": seed}) for target in ("faults", "fuzz", "soak"))
    return [[[faults], [fuzz], [_sim(seed, 3_000)]], [[soak]]]


def _sim(seed: int, runs: int) -> Part:
    return Part("sim", {"COVEY_SIM_FIRST": seed * _SIM_SEEDS_MAX, "COVEY_SIM_RUNS": runs}, is_background=True)


def parts_of(stages: Sequence[Stage]) -> list[Part]:
    return [part for stage in stages for lane in stage for part in lane]
