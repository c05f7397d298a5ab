"""Images as Docker's clients see them."""

import json

import pytest

from covey.docker_json import images as shown
from covey.v1.images_pb2 import Image

CONFIGURATION = {
    "created": "2026-01-02T03:04:05.5Z",
    "author": "ann",
    "architecture": "arm64",
    "os": "linux",
    "config": {"Cmd": ["sh"]},
    "rootfs": {"type": "layers", "diff_ids": ["sha256:a", "sha256:b"]},
    "history": [
        {"created": "2026-01-01T00:00:00Z", "created_by": "ADD a"},
        {"created_by": "ENV x=1", "empty_layer": True},
        {"created_by": "ADD b", "comment": "last"},
    ],
}
IMAGE = Image(
    id="ab12",
    tags=["docker.io/library/nginx:1", "r.example:5000/team/web:2"],
    digests=["docker.io/library/nginx@sha256:d"],
    created_ns=5_000_000_000,
    size_bytes=30,
    shared_bytes=10,
    layer_bytes=[20, 10],
    labels={"a": "b"},
    task_ids=["t1"],
    configuration=json.dumps(CONFIGURATION).encode(),
)


def test_a_list_has_the_names_that_people_write() -> None:
    item = shown.image_summary(IMAGE, shared=True, containers=True)
    assert (item.Id, item.RepoTags, item.RepoDigests) == (
        "sha256:ab12",
        ["nginx:1", "r.example:5000/team/web:2"],
        ["nginx@sha256:d"],
    )
    assert (item.Created, item.Size, item.SharedSize, item.Containers) == (5, 30, 10, 1)
    unasked = shown.image_summary(IMAGE)
    assert (unasked.SharedSize, unasked.Containers) == (-1, -1)


def test_the_details_are_those_of_the_image_itself() -> None:
    item = shown.image_details(IMAGE)
    assert (item.Created, item.Author, item.Architecture) == ("2026-01-02T03:04:05.5Z", "ann", "arm64")
    assert (item.Config, item.RootFS.Layers) == ({"Cmd": ["sh"]}, ["sha256:a", "sha256:b"])


def test_the_history_begins_with_the_last_step_and_has_the_sizes_of_layers() -> None:
    steps = shown.image_history(IMAGE)
    assert [(step.CreatedBy, step.Size) for step in steps] == [("ADD b", 20), ("ENV x=1", 0), ("ADD a", 10)]
    assert [step.Id for step in steps] == ["sha256:ab12", "<missing>", "<missing>"]
    assert (steps[0].Tags, steps[0].Comment, steps[2].Created) == (
        ["nginx:1", "r.example:5000/team/web:2"],
        "last",
        1767225600,
    )


def test_a_broken_configuration_hides_no_image() -> None:
    broken = Image(id="ab12", configuration=b"{", layer_bytes=[1])
    assert shown.image_details(broken).Config == {}
    assert [step.Size for step in shown.image_history(broken)] == [1]


@pytest.mark.parametrize(
    ("pattern", "found"),
    [
        ("nginx", True),
        ("nginx:1", True),
        ("ngi*", True),
        ("docker.io/library/nginx", True),
        ("nginx:2", False),
        ("r.example:5000/team/web", True),
        ("r.example:5000/*/web:2", True),
        ("web", False),
    ],
)
def test_images_are_found_by_patterns(pattern: str, found: bool) -> None:
    assert shown.is_called(IMAGE.tags, pattern) is found


def test_no_wildcard_matches_a_slash() -> None:
    patterns = ("app*", "*", "app?live", "app/*", "*/l[^a]ve:*", "app/l[!a]ve")
    assert [each for each in patterns if shown.is_called(["docker.io/app/live:1"], each)] == [
        "app/*",
        "*/l[^a]ve:*",
    ]
