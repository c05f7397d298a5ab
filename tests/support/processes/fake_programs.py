"""Shell scripts in place of the programs of a machine."""

from pathlib import Path


def machine_with(folder: Path, **programs: str) -> dict[str, str]:
    for name, script in programs.items():
        (folder / name).write_text(f"#!/bin/sh\n{script}\n")
        (folder / name).chmod(0o755)
    return {"PATH": str(folder)}
