from pathlib import Path

import pytest

from cli.compose import load_stack, read_file
from covey import limits
from covey.errors import InvalidArgument


def test_what_cannot_be_a_stack_file_is_refused_at_once(tmp_path: Path) -> None:
    with (tmp_path / "large.yml").open("wb") as file:
        file.truncate(50 * 1024 * 1024)
    for name, said in {
        "none.yml": "does not exist",
        "large.yml": f"is larger than {limits.stack_file_bytes_max} bytes",
        ".": "Is a directory",
    }.items():
        with pytest.raises(InvalidArgument, match=said):
            load_stack([name], {}, read_file, str(tmp_path))


def test_a_python_environment_called_dotenv_does_no_harm(tmp_path: Path) -> None:
    (tmp_path / ".env").mkdir()
    (tmp_path / "a.yml").write_text("services: {web: {image: nginx, env_file: .env}}")
    with pytest.raises(InvalidArgument, match=r"services.web.env_file: cannot read .*\.env: Is a directory"):
        load_stack(["a.yml"], {}, read_file, str(tmp_path))
    (tmp_path / "a.yml").write_text("services: {web: {image: nginx}}")
    assert load_stack(["a.yml"], {}, read_file, str(tmp_path)).stack.services
