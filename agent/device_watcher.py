"""Finds out whether the devices that the node offers by CDI names can be passed in, and reports a condition if not.

If all of them are reserved, an update stops the old task before any node sees the new one. So the scheduler has to know
beforehand that the new one would be rejected.
"""

# shell: reads the CDI files at intervals

import asyncio
from collections.abc import Callable

from agent.runtime.oci.devices import check_cdi_devices
from covey.errors import InvalidArgument
from covey.model.containers.node_access import is_cdi_name
from covey.model.nodes.conditions import DEVICE_UNUSABLE, EFFECT_RANK_LAST
from covey.model.nodes.node_config import NodeConfig
from covey.model.objects import NodeCondition

DEVICE_CHECK_S = 5.0


class DeviceWatcher:
    """A `ConditionSource`."""

    def __init__(self, config: NodeConfig) -> None:
        self._names = [each.value for each in config.generic_resources if is_cdi_name(each.value)]
        self._directories = config.cdi_spec_dirs
        self._conditions: tuple[NodeCondition, ...] = ()

    def conditions(self) -> tuple[NodeCondition, ...]:
        """What the last check has found."""
        return self._conditions

    async def run(self, is_connected: Callable[[], bool]) -> None:
        """Check until cancelled, if the node offers such devices."""
        while self._names:
            await asyncio.to_thread(self.check)
            await asyncio.sleep(DEVICE_CHECK_S)

    def check(self) -> None:
        """Look the devices up as for a container. It blocks."""
        try:
            check_cdi_devices(self._names, self._directories)
        except InvalidArgument as error:
            cause, _, remedy = str(error).rpartition("; ")
            self._conditions = (NodeCondition(DEVICE_UNUSABLE, cause, remedy, effect=EFFECT_RANK_LAST),)
        else:
            self._conditions = ()
