"""What buildah gets in the place of a Dockerfile and its context. `make clients` compares the images with Docker's."""

import re
from pathlib import Path

import pytest

from covey.builds.buildah_mounts import cache_id
from covey.builds.buildah_steps import BuildahSteps
from covey.builds.dockerfile import expand, parse
from covey.builds.patterns import IgnoreRules
from covey.builds.stage_state import StageBase
from covey.errors import FailedPrecondition, InvalidArgument
from tests.support.images.fake_store import Machine


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    (tmp_path / "context").mkdir()
    return Machine(tmp_path)


def files(folder: str) -> set[str]:
    return {str(path.relative_to(folder)) for path in Path(folder).rglob("*") if not path.is_dir()}


@pytest.mark.parametrize("step", ["ENV A=$V", "LABEL a=${V%x}", "USER $W", "COPY a /${V:-x}", "WORKDIR $W"])
def test_an_argument_is_in_the_key_from_its_first_use_on(machine: Machine, step: str) -> None:
    text = f"ARG V\nFROM a\nARG V\nARG W=${{V#a}}\nCOPY b /\n{step}\n"
    one, other = (machine.steps(text, V=value).text().partition("COPY b /") for value in "12")
    assert one[0] == other[0]
    assert one[2] != other[2]
    assert machine.steps(text, V="1", UNUSED="2").text() == "".join(one)


def test_a_step_that_binds_files_gets_their_digest(machine: Machine) -> None:
    step = (
        "RUN --mount=type=cache,target=/c \\\n  # why\n  --mount=type=bind,source=src,target=/s \\\n  make\n"
    )

    def keyed(name: str, content: str) -> str:
        machine.write(name, text=content)
        return machine.steps(f"FROM a\nRUN true\n{step}").text()

    first = keyed("src/a", "1")
    assert re.search(r"RUN true\nARG COVEY_KEY_\w+=\nRUN --mount", first)
    assert keyed("unrelated", "1") == keyed(".dockerignore", "src/log") == keyed("src/log", "1") == first
    assert keyed("src/a", "2") != first


def test_the_base_and_a_mounted_stage_are_in_the_key(machine: Machine) -> None:
    text = "FROM a AS one\nFROM b\nRUN --mount=from=one,target=/s true"
    first = machine.steps(text).text()
    machine.stage = "2"
    second = machine.steps(text).text()
    machine.base = StageBase("2")
    assert len({first, second, machine.steps(text).text()}) == 3


def test_steps_see_a_copy_of_what_they_name_without_ignored_files(machine: Machine) -> None:
    machine.write("src/a", "src/key.pem", "lib/b", "lib/c", "large")
    machine.write(".dockerignore", text="**.pem")
    (machine.folder / "context/link").symlink_to("lib")
    steps = machine.steps(
        "FROM a\nCOPY s?c /\nRUN --mount=src=link/b,dst=/b --mount=type=bind,target=/s,rw true"
    )
    contexts = steps.contexts()
    assert files(contexts.pop("")) == {"src/a", "lib/b"}
    ((name, own),) = contexts.items()
    assert files(own) == {".dockerignore", "src/a", "lib/b", "lib/c", "large"}
    assert f"from={name},rw " in steps.text()


@pytest.mark.parametrize(
    ("patterns", "ignored", "kept"),
    [
        ("*.pem", "a.pem a.pem/b", "d/a.pem"),
        ("**.pem", "a.pem d/a.pem", "a.pem2"),
        ("**/cache", "cache d/e/cache/f", "mycache"),
        ("/d/\n# e\n ./f ", "d d/a f", "e/d e"),
        ("*\n!src\nsrc/**/*.log", "a src/a.log src/d/a.log", "src src/a"),
        ("a?[0-9]\n[^a-y]\n\\*", "ab1 z *", "a/1 b"),
    ],
)
def test_patterns_of_dockerignore(patterns: str, ignored: str, kept: str) -> None:
    rules = IgnoreRules(patterns)
    assert [path for path in f"{ignored} {kept}".split() if rules.ignores(path)] == ignored.split()


@pytest.mark.parametrize(
    ("patterns", "is_disputed"),
    [
        ("d/key !d", True),
        ("d* !d/key d", True),
        ("d/key !d/**", False),
        ("* !d **/key", False),
        ("d !d/key", False),
    ],
)
def test_a_rule_that_buildkit_overlooks_is_noticed(
    machine: Machine, patterns: str, is_disputed: bool
) -> None:
    machine.write("d/key", ".dockerignore", text=patterns.replace(" ", "\n"))
    assert machine.steps("FROM a\nCOPY . /").disputed_paths() == ["d/key"] * is_disputed


def test_a_wrong_pattern_is_named() -> None:
    with pytest.raises(InvalidArgument, match=r"'\[z-a\]' in .dockerignore"):
        IgnoreRules("[z-a]")


def test_the_plain_cases_are_rewritten(machine: Machine) -> None:
    machine.base = StageBase("1", directory="/srv")
    machine.write("a")
    text = (
        "FROM a AS unused\nRUN <<EOF\nFROM x\nEOF\nFROM a AS One\nARG V=1\nFROM ONE\nVOLUME /v\nWORKDIR app\n"
        "COPY --link --from=1 a /\nRUN --mount=src=a,dst=a echo $((1<<2))"
    )
    assert machine.plain(text) == [
        *("FROM a AS one", "ARG V=1", "FROM one AS covey-2", "ARG V=1", "WORKDIR app"),
        *("COPY --from=covey-files empty /", "COPY --from=one a /"),
        *("RUN --mount=type=bind,source=a,target=/srv/app/a echo $((1<<2))", 'VOLUME ["/v"]'),
    ]
    assert not machine.steps(text).lacks
    assert not machine.steps(text).warnings


def test_what_an_old_buildah_lacks_is_said(machine: Machine) -> None:
    text = "FROM a\nRUN tool --network=x\nRUN <<-'A'\n\techo\n\tA\nCOPY --from=b --parents a /\n"
    old, new = machine.steps(text), machine.steps(text, (1, 43))
    assert old.lacks == [
        "a here-document (line 3: put the text into a file, or use the buildah of Debian 13)",
        "--parents for this source (line 6: write a COPY for each folder)",
    ]
    assert new.lacks == new.warnings == []
    secret = machine.steps("FROM a\nRUN --mount=type=secret,id=a,env=A true", (1, 43))
    assert secret.lacks == ["a secret with env= (line 2: write NAME=$(cat /run/secrets/ID) in the command)"]


@pytest.mark.parametrize(
    ("word", "value"),
    [("$A/${A}b", "1/1b"), ("${B:-${A}}${A:+x}", "1x"), ("'$A'\\$A", "$A$A"), ("\"it's $A'\"", "it's 1'")],
)
def test_variables(word: str, value: str) -> None:
    assert expand(word, {"A": "1"}) == value


def test_an_env_sees_only_the_values_from_before_its_line(machine: Machine) -> None:
    text = "FROM a\nENV abc=hello\nENV abc=bye def=$abc\nRUN --mount=type=tmpfs,target=/$def/$abc true"
    assert machine.plain(text)[-1] == "RUN --mount=type=tmpfs,target=/hello/bye true"


@pytest.mark.parametrize(
    "before",
    [
        "FROM a\nENV V=${W%x}",
        "FROM a\nENV W=${U%x}\nENV V=${W:+y}",
        "# escape=`\nFROM a\nENV V=a\\b",
    ],
)
def test_an_uncertain_step_is_not_rewritten_or_cached(machine: Machine, before: str) -> None:
    machine.write("a", "key", ".dockerignore", text="key")
    step = "RUN --mount=type=bind,target=/$V true\n"
    one, other = (machine.steps(f"{before}\n{step}") for _ in range(2))
    assert one.text().endswith(step)
    assert one.text() != other.text()
    assert files(one.contexts()[""]) == {"a", ".dockerignore"}


def test_a_mount_follows_no_link_out_of_the_context(machine: Machine) -> None:
    (machine.folder / "context/link").symlink_to(machine.folder)
    with pytest.raises(InvalidArgument, match="link of a mount points outside"):
        machine.steps("FROM a\nRUN --mount=source=link,target=/s true")


def copied(steps: BuildahSteps) -> set[str]:
    """Return the files of a Dockerfile's only COPY, which reads prepared folders."""
    (step,) = (each for each in parse(steps.text()).stages[0].steps if each.instruction == "COPY")
    folders = Path(steps.contexts()[step.flag("from")]).glob(step.words()[0])
    return {name for each in folders for name in files(str(each))}


@pytest.mark.parametrize(
    ("step", "wanted"),
    [
        ("COPY --exclude=var --exclude=[[]* app", "a.md lib/var"),
        ("ADD --exclude=** --exclude=!**/a.md link", "a.md var/a.md"),
        ("COPY --exclude=*.md ?.*", "b.txt"),
        ("COPY --parents **/a.md", "a.md app/a.md app/var/a.md"),
        ("COPY --parents --exclude=var link/./**/a.md ./b.txt", "a.md b.txt"),
        ("COPY [!a].* none*", "a.md"),
        ("COPY app/*.js", "[id].js"),
        (r"COPY app/\\[*", "[id].js"),
        ("COPY ../up", "up"),
    ],
)
def test_the_files_of_a_copy_are_those_of_buildkit(machine: Machine, step: str, wanted: str) -> None:
    machine.write("a.md", "b.txt", "app/a.md", "app/[id].js", "app/var/a.md", "app/lib/var", "app/key/a.md")
    machine.write(".dockerignore", text="app/key")
    for name, target in {"link": "/app", "deep": "app/lib", "up": "deep/../[id].js"}.items():
        (machine.folder / "context" / name).symlink_to(target)
    steps = machine.steps(f"FROM a\n{step} /to/")
    assert copied(steps) == set(wanted.split())
    assert steps.lacks == steps.warnings == []


@pytest.mark.parametrize("source", ["none", "out/file", "../file", "loop", "key"])
@pytest.mark.parametrize("flag", ["--parents", "--exclude=x"])
def test_only_a_wildcard_may_match_nothing(machine: Machine, flag: str, source: str) -> None:
    machine.write("../file", "key", ".dockerignore", text="key")
    (machine.folder / "context/out").symlink_to(machine.folder)
    (machine.folder / "context/loop").symlink_to("loop")
    assert machine.plain(f"FROM a\nCOPY {source}* /to/") == ["FROM a AS covey-0"]
    with pytest.raises(InvalidArgument, match=r"line 2 .* is not in the build context"):
        machine.steps(f"FROM a\nCOPY {flag} {source.replace('loop', 'loop/a')} /to/")


@pytest.mark.parametrize(("minor", "pattern"), [(39, "app/var"), (44, "var")])
def test_exclusions_of_an_image_begin_at_the_source(machine: Machine, minor: int, pattern: str) -> None:
    steps = machine.steps("FROM a\nCOPY --from=b --exclude=var /srv/app /to", (1, minor))
    assert steps.text().endswith(f' --exclude={pattern} ["/app", "/to"]\n')


def test_a_copied_here_document_is_expanded(machine: Machine) -> None:
    steps = machine.steps("FROM a\nARG V=1\nCOPY <<-A <<'B' /to/\n\t\\$V '$V' $ $2x\n\tA\n\\$V\nB")
    written = {each.name: each.read_text() for each in Path(steps.contexts()["covey-files"]).glob("*/*/*")}
    assert written == {"A": "$V '1' $ x\n", "B": "\\$V\n"}


@pytest.mark.parametrize(
    ("step", "says"),
    [
        ("COPY <<A /f\n\\$V ${V%x}\nA", "keep the backslashes"),
        ("COPY --exclude=${V%x} . /", "copy what --exclude names"),
        ("COPY --from=b --exclude=* --exclude=!*/a /s /", "miss the files of --exclude=!"),
        ("ONBUILD COPY --exclude=x . /\nFROM one", "ONBUILD step"),
    ],
)
def test_a_step_that_may_give_other_files_is_refused(machine: Machine, step: str, says: str) -> None:
    with pytest.raises(FailedPrecondition, match=says):
        machine.steps(f"FROM a AS one\n{step}", (1, 39))


@pytest.mark.parametrize(
    ("step", "says"),
    [
        ("ADD https://example.com/a.git /a", "run git clone"),
        ("ONBUILD VOLUME /v\nFROM one\nRUN true", "VOLUME /v"),
        ("VOLUME /${V%x}\nRUN true", "after the last RUN"),
    ],
)
def test_what_only_an_old_buildah_gets_wrong_is_refused(machine: Machine, step: str, says: str) -> None:
    machine.steps(f"FROM a AS one\n{step}", (1, 39))
    with pytest.raises(FailedPrecondition, match=says):
        machine.steps(f"FROM a AS one\n{step}")


def test_a_step_that_loses_no_file_is_built(machine: Machine) -> None:
    assert not machine.steps("FROM a\nCOPY --from=b --exclude=*.md --exclude=!a.md /s /", (1, 39)).warnings
    (warning,) = machine.steps("FROM a AS one\nUSER node\nONBUILD WORKDIR /app\nFROM one").warnings
    assert "WORKDIR to root" in warning


@pytest.mark.parametrize(
    ("written", "given"),
    [
        ("source=.,readonly", "type=bind,source=.,target=/app"),
        (
            "type=cache,id=$NONE,dst=c,sharing=private,Z",
            f"type=cache,target=/app/c,Z,id={cache_id('/app/c')}",
        ),
        ("type=cache,id=a/b,dst=/c", f"type=cache,id={cache_id('a/b')},target=/c"),
        ("type=tmpfs,target=/t,size=1.5k,rw", "type=tmpfs,target=/t,tmpfs-size=1536"),
        ("type=secret,target=/run/t,required", "type=secret,target=/run/t,required=true,id=t"),
    ],
)
def test_options_of_mounts_are_translated(machine: Machine, written: str, given: str) -> None:
    steps = machine.steps(f"FROM a\nWORKDIR /app\nRUN --mount={written} true", (1, 39))
    assert steps.text().endswith(f"RUN --mount={given} true\n")


@pytest.mark.parametrize("flag", ["", "--exclude=x"])
def test_an_old_buildah_reaches_an_existing_target_through_a_link(machine: Machine, flag: str) -> None:
    machine.write("d/a")
    text = f"FROM a\nCOPY {flag} . /app\nRUN --mount=type=cache,dst=/app/d --mount=type=tmpfs,dst=/app/e true"
    assert machine.plain(text)[-1] == (
        f"RUN --mount=type=cache,target=/.covey-mount-0,id={cache_id('/app/d')} --mount=type=tmpfs,target=/app/e true"
    )


def test_each_cache_has_a_folder_of_its_own(machine: Machine) -> None:
    names = ("dst=/a", "dst=/a/b", "dst=/c,id=.", "dst=/d,id=..", "dst=/e,id=../f")
    step = machine.plain(f"FROM a\nRUN {' '.join(f'--mount=type=cache,{each}' for each in names)} true")[-1]
    assert len(set(re.findall(r",id=(\w+)[, ]", step))) == len(names)


def test_a_workdir_is_created_for_its_user_and_ports_are_single(machine: Machine) -> None:
    machine.base = StageBase("1", user="7")
    assert machine.plain("FROM a\nWORKDIR /app\nEXPOSE 80\nEXPOSE 1-2/UDP")[2:] == [
        "COPY --from=covey-files --chown=7 empty ./",
        "EXPOSE 80",
        "EXPOSE 1/udp 2/udp",
    ]


def test_an_argument_wins_over_an_earlier_env_until_its_stage_ends(machine: Machine) -> None:
    machine.base = StageBase("1", {"V": "3.12.1", "W": "old", "SAME": "1"})
    mount = "RUN --mount=type=tmpfs,target=/{} true".format
    text = f"FROM a AS one\nARG V=3.12 W=new SAME=1\nENV W=$W\n{mount('$V')}\nFROM one\n{mount('$V')}"
    assert [each for each in machine.plain(text) if each.startswith(("ENV", "RUN"))] == [
        *('ENV V="3.12"', 'ENV W="new"', "ENV W=$W", mount("3.12"), 'ENV V="3.12.1"', mount("3.12.1"))
    ]
    assert not machine.steps(text).warnings
    with pytest.raises(FailedPrecondition, match="line 2: buildah would use the earlier ENV V"):
        machine.steps(text, V="two\nlines")


def test_commands_in_the_shell_form_use_the_shell(machine: Machine) -> None:
    assert machine.plain("FROM a\nCMD serve")[-1] == "CMD serve"
    machine.base = StageBase("1", shell=("bash", "-c"))
    text = 'FROM a AS one\nCMD [ -e "$A" ]\nSHELL ["zsh", "-ec"]\nFROM one\nENTRYPOINT serve\nCMD []'
    assert [each for each in machine.plain(text) if each.startswith(("CMD", "ENTRYPOINT"))] == [
        *(r'CMD ["bash", "-c", "[ -e \"$A\" ]"]', 'ENTRYPOINT ["zsh", "-ec", "serve"]', "CMD []")
    ]


def test_new_folders_above_a_mount_belong_to_the_user(machine: Machine) -> None:
    targets = ("/home/u/.cache/pip", "/home/u/.cache/pip/a/b", "/tmp/a", "/run/secrets/a", "/a")
    step = f"RUN {' '.join(f'--mount=type=cache,target={each}' for each in targets)} true"
    assert [each for each in machine.plain(f"FROM a\n{step}\nUSER u\n{step}") if "COPY" in each] == [
        'COPY --from=covey-files --chown=u ["empty", "/home/u/.cache/"]'
    ]


@pytest.mark.parametrize(
    ("line", "said"),
    [("coppy a /", "COPPY; did you mean COPY?"), ("&& b", "&&; if it continues"), ("KEY=hush", "KEY; if it")],
)
def test_an_unknown_instruction_is_named_with_its_line(machine: Machine, line: str, said: str) -> None:
    text, said = f"FROM a\nRUN cat <<!\ntext\n!\n{line}\n", f"line 5: unknown instruction {said}"
    with pytest.raises(InvalidArgument, match=re.escape(said)):
        machine.steps(text)
    (warning,) = machine.steps(f"{text}FROM a").warnings
    assert warning.startswith(said)


@pytest.mark.parametrize(
    ("text", "counts"),
    [
        ("ARG A=${V#v}\nFROM a", [1, 0]),
        ("FROM a:${V%.*}", [1, 0]),
        ("FROM a\nENV A=${V:?} B=${V-x}", [2, 1]),
        ("FROM a\nENV A=${V:-x}\nRUN ${V%x}\nCMD ${V-x}", [0, 0]),
    ],
)
def test_expressions_that_buildah_lacks_are_named(machine: Machine, text: str, counts: list[int]) -> None:
    assert [len(machine.steps(text, each).lacks) for each in ((1, 28), (1, 39))] == counts
