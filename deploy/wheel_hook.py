"""Puts the source into wheels, so that `covey node add` can have a host build the Debian package. hatchling runs it."""

import os
import shutil
import sys
import tempfile
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class SourceHook(BuildHookInterface):
    """Adds `cli.source_archive.CARRIED` to a wheel or a source distribution."""

    _folder = ""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Pack the source, unless the checkout is installed in place, or has the archive already."""
        sys.path.insert(0, self.root)
        from cli.source_archive import CARRIED, source_archive

        if version == "editable" or Path(self.root, CARRIED).exists():
            return
        packed = source_archive(Path(self.root), int(os.environ.get("COVEY_DEB_TIME") or 0))
        self._folder = tempfile.mkdtemp()
        (file := Path(self._folder, "source")).write_bytes(packed)
        build_data["force_include"][str(file)] = CARRIED

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        """Remove the archive."""
        if self._folder:
            shutil.rmtree(self._folder)  # noqa: TID251  it has one file
