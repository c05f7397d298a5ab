"""Lines of logs and the geometry of charts."""

from covey import limits
from covey.client.views import LogLine
from covey.wording.timeline import ShownStep, ShownTimeline
from gateway.dashboard.charts import PlotLine, TimeAxis, plot
from gateway.dashboard.log_lines import LineBuffer
from gateway.dashboard.pages.timeline import last_change

SECOND = 1_000_000_000
NOW = 1_000_000 * SECOND


def record(data: bytes, task: str = "a", *, partial: bool = False, stderr: bool = False) -> LogLine:
    return LogLine(task, "node", NOW, stderr, data, partial)


def texts(buffer: LineBuffer, *records: LogLine) -> list[str]:
    for each in records:
        buffer.add(each)
    return [line.text for line in buffer.take()]


def test_parts_are_joined_for_each_task_and_stream_before_they_are_searched() -> None:
    parts = (
        record(b"caf\xc3", partial=True),
        record("CAFÉ of b, open".encode(), "b"),
        record("café, closed".encode(), stderr=True),
        record(b"\xa9 is open"),
    )
    assert texts(LineBuffer("Open café"), *parts) == ["CAFÉ of b, open", "café is open"]


def test_a_line_without_an_end_comes_once_nothing_follows() -> None:
    buffer = LineBuffer("")
    assert texts(buffer, record(b"pass", partial=True)) == []
    assert texts(buffer, record(b"word: ", partial=True)) == []
    assert (texts(buffer), texts(buffer)) == (["password: "], [])


def test_colours_are_left_out_and_other_controls_written_out() -> None:
    line = record(b"\x1b[1;31mred\x1b[0m\ta\rb\x1b[2J\x00\xff\xe2\x80\xaec\r")
    assert texts(LineBuffer(""), line) == ["red\ta\\rb\\x1b[2J\\x00\ufffd\\u202ec"]


def test_lines_are_bounded_in_number_and_length() -> None:
    many = [record(str(number).encode()) for number in range(limits.dashboard_log_lines + 5)]
    kept = texts(LineBuffer(""), *many)
    assert (len(kept), kept[0]) == (limits.dashboard_log_lines, "5")
    long = [*[record(b"x" * 3000, partial=True)] * 100, record(b"end")]
    assert texts(LineBuffer(""), *long) == ["x" * limits.dashboard_log_line_bytes + " … (cut)"]


def test_a_plot_has_round_axes_gaps_and_only_levels_within_reach() -> None:
    samples = [(NOW - 60 * SECOND, 0), (NOW - 57 * SECOND, 30), (NOW, 15)]
    levels = [("target", 35.0), ("limit", 400.0), ("none", 0.0)]
    drawn = plot([PlotLine("web.1", "c0", samples)], TimeAxis(NOW - 60 * SECOND, NOW), levels, "{:g}".format)
    assert drawn.paths[0][1] == "M0 100L5 25M100 62.5"
    assert drawn.values == [(100, "0"), (75, "10"), (50, "20"), (25, "30"), (0, "40")]
    assert drawn.times == [(100, "now"), (75, "-15s"), (50, "-30s"), (25, "-45s"), (0, "-1m")]
    assert drawn.levels == [(12.5, "target 35")]


def test_an_axis_of_no_time_or_of_years_has_a_few_marks() -> None:
    assert TimeAxis(NOW, NOW).marks() == [(0, "0")]
    assert TimeAxis(NOW, NOW).bar(NOW, NOW) == (0, 0.4)
    assert len(TimeAxis(NOW, NOW + 10**8 * SECOND).marks()) == 5


def test_the_last_change_leaves_out_what_came_before_a_long_pause() -> None:
    def task(name: str, started_s: int, stopped_s: int | None = None) -> ShownTimeline:
        start = [ShownStep("started", NOW + started_s * SECOND, 1000)]
        stop = [] if stopped_s is None else [ShownStep("stopped", NOW + stopped_s * SECOND, 1000)]
        return ShownTimeline(name, name, "w1", "running", 1, "", 0, (), start, stop)

    axis, found = last_change([task("kept", 0), task("old", 0, 900), task("new", 950), task("end", 999)])
    assert [each.name for each in found] == ["end", "new", "old"]
    assert axis == (NOW + 900 * SECOND, NOW + 1005 * SECOND)
