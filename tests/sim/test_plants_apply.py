"""Only the campaign searches for most planted bugs. A rename in the product must not break their patches until then."""

from importlib import import_module

import pytest

from tests.sim.planted import Plant

MODULES = [import_module(f"tests.sim.test_planted_{name}") for name in ("bugs", "elsewhere", "orchestration")]


@pytest.mark.parametrize("plant", [plant for module in MODULES for plant, *_ in module.PLANTS])
def test_a_plant_finds_what_it_patches(plant: Plant) -> None:
    with pytest.MonkeyPatch.context() as patch:
        try:
            plant(patch)
        except (AttributeError, ImportError) as error:
            pytest.fail(f"{plant.__name__} is out of date: {error}")
