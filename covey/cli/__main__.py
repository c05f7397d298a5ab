"""The entry point of the `covey` command. It imports the rest itself, so that Ctrl-C ends that without a traceback."""

import gc
import sys

__all__ = ["main"]

# More than the imports of a plain command make. They leave hardly any garbage, and Python's default of 700 would spend a
# tenth of the command's time on looking for it.
_OBJECTS_PER_COLLECTION = 100_000


def main(arguments: list[str] | None = None) -> None:
    """Run the command and exit with its code."""
    gc.set_threshold(_OBJECTS_PER_COLLECTION)
    try:
        from .app import run_command

        code = run_command(arguments)
    except KeyboardInterrupt:
        code = 130
    gc.freeze()  # skips the garbage collection at exit, which takes a fifth of the time of a short command
    sys.exit(code)


if __name__ == "__main__":
    main()
