"""Reads the host's policy on signatures, each time that an image is asked for: so a change counts at once."""

import hashlib
from collections.abc import Sequence
from pathlib import Path

import msgspec
from msgspec import Struct

from agent.images.signature_policy import OPEN_POLICY, Requirement, key_files, policy_for, requirements_of
from covey.errors import FailedPrecondition
from covey.model.images.reference import Reference

_USUAL_FILES = ("~/.config/containers/policy.json", "/etc/containers/policy.json")  # where skopeo looks


class PolicyDemand(Struct, frozen=True):
    """What the policy in `file`, which has this `text`, demands of one image.

    `mark` names the data item that the store's image gets once it has met these `requirements` under this name, with
    these keys. It is empty if there are none. `registries_dir` says where signatures are; empty for skopeo's own.
    """

    reference: Reference
    file: str = ""
    text: bytes = OPEN_POLICY
    requirements: Sequence[Requirement] = ()
    mark: str = ""
    registries_dir: str = ""

    def policy(self, source: Reference | None) -> bytes:
        """The policy for skopeo when it copies from `source`; None for one of the cluster's images."""
        return policy_for(self.requirements, self.reference, source) if self.mark and source else self.text

    def refusal(self, why: str) -> FailedPrecondition:
        """The error for an image that does not meet the policy."""
        name = self.reference.familiar.partition("@")[0]
        return FailedPrecondition(
            f"image {name} is refused by this node's signature policy: {why} (see {self.file})"
        )


def find_policy(setting: str) -> Path | None:
    """Return the file with the policy: the one of the setting `signature-policy`, or else the usual one, if any."""
    usual = (Path(each).expanduser() for each in _USUAL_FILES)
    return Path(setting) if setting else next(filter(Path.exists, usual), None)


def read_demand(setting: str, reference: Reference) -> PolicyDemand:
    """Find out what an image must fulfil. It blocks. Raises `FailedPrecondition` if no image of this name can."""
    file = find_policy(setting)
    if file is None:
        return PolicyDemand(reference)
    try:
        text = file.read_bytes()
        requirements = requirements_of(text, reference)
        keys = [Path(each).read_bytes() for each in key_files(requirements)]
    except (OSError, ValueError) as error:
        raise FailedPrecondition(
            f"this node's signature policy {file} cannot be read, so no task with image {reference.familiar} starts: "
            f"{error}; correct it, see `man containers-policy.json`"
        ) from error
    mark = hashlib.sha256(msgspec.json.encode((reference.pull_name, requirements, keys), order="sorted"))
    beside = file.with_name("registries.d")
    demand = PolicyDemand(
        reference,
        str(file),
        text,
        requirements,
        f"covey-accepted-{mark.hexdigest()}" if requirements else "",
        str(beside) if setting and beside.is_dir() else "",
    )
    if {"type": "reject"} in requirements:
        raise demand.refusal("it rejects all images of this name; use one that it allows")
    return demand
