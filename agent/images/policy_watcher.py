"""Finds out whether the node's skopeo can check what its signature policy demands, and reports a condition if not.

Its version does not tell, as distributions leave features out. So it is given an empty image with false signatures for
each requirement, whenever policy, keys or program have changed. What counts is why it refuses that.
"""

# shell: reads the policy at intervals, and runs skopeo

import asyncio
import logging
from collections.abc import Callable, Sequence
from pathlib import Path

import msgspec

from covey import limits
from covey.errors import Unavailable
from covey.images.registry import policy_fault, policy_refusal, skopeo
from covey.io.cleanup import temporary_directory
from covey.io.process import run
from covey.io.waiting import aligned_s
from covey.model.nodes.conditions import EFFECT_RANK_LAST, SIGNATURE_POLICY
from covey.model.objects import NodeCondition

from .signature_policy import NEWER_SKOPEO, Requirement, inability, key_files, signature_requirements
from .store.host_policy import find_policy

POLICY_CHECK_S = 5.0
_IMAGE = {  # in the form of skopeo's transport `dir`
    "manifest.json": b'{"schemaVersion":2,"mediaType":"application/vnd.oci.image.manifest.v1+json"}',
    "signature-1": b'\0sigstore-json\n{"mimeType":"application/vnd.dev.cosign.simplesigning.v1+json"}',
    "signature-2": b"\xa3",  # the first byte of one by GPG
}
_CORRECT = "correct it, see `man containers-policy.json`"

log = logging.getLogger(__name__)


class PolicyWatcher:
    """A `ConditionSource`. `setting` is `signature-policy`, and the image is made below `directory`."""

    def __init__(self, setting: str, directory: Path) -> None:
        self._setting, self._directory = setting, directory
        self._probed: object = None
        self._conditions: tuple[NodeCondition, ...] = ()

    def conditions(self) -> tuple[NodeCondition, ...]:
        """What the last check has found."""
        return self._conditions

    async def run(self, is_connected: Callable[[], bool]) -> None:
        """Check until cancelled."""
        while True:
            await self.check()
            await asyncio.sleep(aligned_s(POLICY_CHECK_S))

    async def check(self) -> None:
        """Read the policy, and ask skopeo unless its answer is known."""
        try:
            requirements, changed_ns = await asyncio.to_thread(self._read)
        except (OSError, ValueError, Unavailable) as error:
            self._probed = None
            self._conditions = _condition(f"its signature policy cannot be read: {error}", _CORRECT)
            return
        if (requirements, changed_ns) != self._probed:
            try:
                self._conditions = await self._probe(requirements)
                self._probed = requirements, changed_ns
            except (OSError, Unavailable) as error:  # such as a full disk, which has its own condition
                log.debug("cannot try the signature policy: %s", error)

    def _read(self) -> tuple[list[Requirement], list[int]]:
        """Return what the policy demands, and when its keys and skopeo were last changed."""
        file = find_policy(self._setting)
        requirements = signature_requirements(file.read_bytes()) if file else []
        files = (skopeo(), *key_files(requirements)) if requirements else ()
        return requirements, [Path(each).stat().st_ctime_ns for each in files]

    async def _probe(self, requirements: Sequence[Requirement]) -> tuple[NodeCondition, ...]:
        for each in requirements:
            with temporary_directory(prefix="policy-", parent=self._directory) as folder:
                for name, data in {**_IMAGE, "policy.json": msgspec.json.encode({"default": [each]})}.items():
                    await asyncio.to_thread(Path(folder, name).write_bytes, data)
                argv = (
                    skopeo(),
                    f"--policy={folder}/policy.json",
                    "copy",
                    f"dir:{folder}",
                    f"dir:{folder}/to",
                )
                done = await run(argv, timeout_s=limits.image_query_timeout_s)
            if lack := inability(policy_refusal(done)):
                return _condition(*lack)
            if fault := policy_fault(done):
                return _condition(
                    f"skopeo cannot read the signature policy: {fault}", f"{_CORRECT}, or {NEWER_SKOPEO}"
                )
        return ()


def _condition(cause: str, remedy: str) -> tuple[NodeCondition, ...]:
    return (NodeCondition(SIGNATURE_POLICY, cause, remedy, effect=EFFECT_RANK_LAST),)
