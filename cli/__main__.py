"""The entry point of the `covey` command. It imports the rest itself, so that Ctrl-C ends that without a traceback."""

import gc
import sys

from covey.io.collector import put_off_collections

__all__ = ["main"]


def main(arguments: list[str] | None = None) -> None:
    """Run the command and exit with its code."""
    put_off_collections()
    try:
        from .app import run_command

        code = run_command(arguments)
    except KeyboardInterrupt:
        code = 130
    gc.freeze()  # skips the garbage collection at exit, which takes a fifth of the time of a short command
    sys.exit(code)


if __name__ == "__main__":
    main()
