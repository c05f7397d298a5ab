"""Only the campaign searches for most planted bugs. A rename in the product must not break their patches until then."""

import pytest

from tests.sim import test_planted_bugs, test_planted_elsewhere, test_planted_orchestration
from tests.sim.planted import Plant

MODULES = (test_planted_bugs, test_planted_elsewhere, test_planted_orchestration)


@pytest.mark.parametrize("plant", [plant for module in MODULES for plant, *_ in module.PLANTS])
def test_a_plant_finds_what_it_patches(plant: Plant) -> None:
    with pytest.MonkeyPatch.context() as patch:
        try:
            plant(patch)
        except (AttributeError, ImportError) as error:
            pytest.fail(f"{plant.__name__} is out of date: {error}")
