"""Tests how the lines of logs are written when they come in parts."""

from io import BytesIO

from cli.show.log_writer import LogWriter
from covey.client.views import LogLine


def line(task: str, text: str, *, stderr: bool = False, partial: bool = False) -> LogLine:
    return LogLine(task, "n1", 0, stderr, text.encode(), partial)


def written(*lines: LogLine, same_file: bool = True) -> tuple[str, str]:
    """What goes to stdout and to stderr; with `same_file`, all of it to stdout."""
    out, err = BytesIO(), BytesIO()
    writer = LogWriter(out, out if same_file else err, same_file)
    for each in lines:
        writer.write(each, f"{each.task_id}| ".encode())
    writer.end_lines()
    return out.getvalue().decode(), err.getvalue().decode()


def test_parts_of_a_line_are_written_as_one() -> None:
    parts = line("a", "{", partial=True), line("a", "1", partial=True), line("a", "}"), line("a", "b")
    assert written(*parts)[0] == "a| {1}\na| b\n"


def test_a_line_without_its_end_is_ended_when_another_source_writes() -> None:
    prompt = line("a", "> ", partial=True)
    assert written(prompt, line("b", "x"), line("a", "y"))[0] == "a| > \nb| x\na| y\n"
    assert written(prompt, line("a", "x", stderr=True), line("a", "y"))[0] == "a| > \na| x\na| y\n"
    assert written(prompt)[0] == "a| > \n"


def test_stderr_in_a_file_of_its_own_does_not_cut_a_line() -> None:
    lines = line("a", "1", partial=True), line("a", "x", stderr=True), line("a", "2")
    assert written(*lines, same_file=False) == ("a| 12\n", "a| x\n")
