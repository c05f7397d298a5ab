"""Reads `meant_differences.toml`, for the comparison with dockerd and for the reference page."""

import re
from fnmatch import fnmatchcase
from pathlib import Path

import msgspec

from tests.support.docker_api.compared_fields import Fields

MISSING = "missing"
"""The value of a field that an answer lacks."""


class Excuse(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """How a difference shows in the comparison; the top of the list explains the keys."""

    fields: tuple[str, ...]
    docker: str = ".*"
    covey: str = ".*"
    call: str = ""
    inspected: dict[str, str] = {}

    def covers(self, call: str, field: str, docker: Fields, covey: Fields) -> bool:
        own = f"inspect.{field.partition('.')[2].partition('.')[0]}"
        return bool(
            re.fullmatch(self.docker, docker.get(field, MISSING))
            and re.fullmatch(self.covey, covey.get(field, MISSING))
            and re.match(self.call, call)
            and any(fnmatchcase(field, each) for each in self.fields)
            and all(
                re.fullmatch(value, docker.get(f"{own}.{key}", MISSING))
                for key, value in self.inspected.items()
            )
        )


class MeantDifference(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    covey: str
    docker: str
    reason: str
    section: str = "Behaviour"
    excuses: tuple[Excuse, ...] = ()


def meant_differences() -> list[MeantDifference]:
    text = Path(__file__).with_suffix(".toml").read_bytes()
    return msgspec.toml.decode(text, type=dict[str, list[MeantDifference]])["difference"]
