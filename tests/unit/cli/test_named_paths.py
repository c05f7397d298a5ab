"""Which files of a context a client has to send."""

from pathlib import Path

import pytest

from covey.builds.contexts import ContextCopy, IncompleteContext
from covey.builds.named_paths import named_paths

STAGES = "FROM a AS one\nCOPY 1 /\nFROM a AS two\nCOPY 2 /\n"


@pytest.mark.parametrize(
    ("text", "paths"),
    [
        ("FROM a\nRUN true", ""),
        ('FROM a\nCOPY ./b/ /c*.txt /\nADD ["../d", "https://example.com/e", "/"]', "b c*.txt d"),
        ("FROM a\nCOPY <<EOF b /c/\ntext\nEOF", "b"),
        ("FROM a\nCOPY --parents --exclude=x b/./**/c /", "b/**/c"),
        ("FROM a\nRUN --mount=src=b,dst=/b --mount=type=cache,dst=/c --mount=type=secret,src=d true", "b"),
        ("ARG G=g\nFROM a AS b\nARG G V=v\nENV E=e\nFROM b\nCOPY $G $V ${E}/x /$HOME", "e/x g given"),
        (STAGES + "FROM a\nCOPY --from=ONE x /\nCOPY --from=image . /", "1"),
        (STAGES + "FROM two\nRUN --mount=type=cache,from=0,target=/c true", "1 2"),
        (STAGES + "FROM t-$TARGETARCH", "1 2"),
    ],
)
def test_the_sources_of_the_needed_stages_are_named(text: str, paths: str) -> None:
    assert named_paths(text, {"V": "given"}) == tuple(paths.split())


def test_a_target_and_other_contexts_leave_stages_out() -> None:
    assert named_paths(STAGES, {}, "one") == ("1",)
    assert named_paths(STAGES + "COPY --from=one . /", {}, contexts=["one"]) == ("2",)
    assert named_paths(STAGES, {}, "three") is None


@pytest.mark.parametrize(
    "steps",
    [
        "COPY . /",
        "RUN --mount=target=/src true",
        "COPY ${OF_THE_BASE:-a} /",
        "ARG TARGETARCH\nCOPY bin/$TARGETARCH /",
        "ARG V=ab\nCOPY ${V%b} /",
        "RUN --mount=type=$KIND,target=/c true",
        "COPY !a /",
        "ONBUILD COPY a /",
    ],
)
def test_otherwise_the_whole_context_is_needed(steps: str) -> None:
    assert named_paths(f"FROM a\n{steps}", {}) is None


def test_a_build_notices_that_it_needs_more(tmp_path: Path) -> None:
    (tmp_path / "sent/a").mkdir(parents=True)
    copy = ContextCopy(str(tmp_path / "sent"), [], tmp_path / "copy", ["a"])
    assert copy.take("./a/") == ["a"]
    with pytest.raises(IncompleteContext):
        copy.take(".")
