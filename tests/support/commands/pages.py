"""Finds the blocks of commands in the docs' pages. `tests/support/manual` runs those named `console`."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[3]
BLOCK = re.compile(
    r"^```(?P<info>(?:sh|bash|console|shell)\b[^\n]*)\n(?P<text>.*?)^```$", re.MULTILINE | re.DOTALL
)
