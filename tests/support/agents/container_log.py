"""The log of a container, written as conmon does and rotated as the agent does."""

from pathlib import Path


class ContainerLog:
    def __init__(self, directory: Path) -> None:
        self.path = directory / "log"
        self.path.touch()
        self._rotations = 0

    def write(self, *texts: str, second: int = 1, stderr: bool = False, full: bool = True) -> None:
        """Append lines that have the same time, which is seconds since 1970."""
        head = f"1970-01-01T00:00:{second:02d}.000000000+00:00 {'stderr' if stderr else 'stdout'}"
        with self.path.open("a") as file:
            file.writelines(f"{head} {'F' if full else 'P'} {text}\n" for text in texts)

    def rotate(self) -> None:
        for number in range(self._rotations, 0, -1):
            self.path.with_suffix(f".{number}").rename(self.path.with_suffix(f".{number + 1}"))
        self.path.rename(self.path.with_suffix(".1"))
        self.path.touch()
        self._rotations += 1
