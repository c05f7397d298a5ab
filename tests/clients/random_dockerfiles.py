"""Random contexts, and Dockerfiles that BuildKit can build from them. No code of Covey chooses their files.

Debian 13's BuildKit lacks `--exclude` and `--parents`. In their place it copies a further context, whose `.dockerignore`
has the same patterns.
"""

import json
import os
import shutil
import tarfile
from collections.abc import Sequence
from pathlib import Path
from random import Random

from covey.builds.builder_process import Build
from tests.clients.builders import run

FILES = ("a.txt", "b.txt", "c.md", ".env", "[id].js", "!x", "two words", "é.md", "Makefile")
FOLDERS = ("src", "lib", "var", "[slug]", ".hid")
USERS = ("node", "node:staff", "7", "7:8", "1000", "root", "$U")
TEXTS = (
    "plain", "$V", "${V}x", "\\$V", "\\\\$V", "'$V'", '"$E"', "it's", "${NONE:-'a b'}", "${V:+set}", "$NONE", "$1st",
    "$@", "$$", "$(date)", "5$ ", "\\n", "\\.php$ ", "\n", "\n\t", "\\\n", "\n# no comment", "`x`", "$PATH",
)  # fmt: skip
SETTINGS = (
    "EXPOSE 80 53/udp", "EXPOSE 8000-8002", "EXPOSE 7-8/UDP $U", "ENV E=$V-$E", 'ENV E="a b" F=\\$x', "ENV E two words",
    "ENV F=${NONE:-$V}", "ARG V=inner", "ARG W=$E", 'LABEL a=$V "b c"=\'$V\'', "VOLUME /v1 /v2", 'VOLUME ["/v3"]',
    "STOPSIGNAL 9", "CMD echo $V", 'CMD ["a", "$V"]', 'ENTRYPOINT ["e"]', "ENTRYPOINT e  f", 'SHELL ["/bin/sh", "-ec"]',
    "HEALTHCHECK NONE", 'HEALTHCHECK --retries=2 --timeout=3s CMD ["true"]',
)  # fmt: skip
MOUNTS = (
    "type=cache", "type=cache,id=$NONE,sharing=private", "type=cache,id=a/b,sharing=locked,uid=7,gid=8,mode=0750",
    "type=cache,id=r,readonly=true", "type=cache,rw", "type=tmpfs", "type=tmpfs,size=1m", "Type=tmpfs,rw=true",
    "from=one,source=/s", "from=base,src=/bin,ro=false",
)  # fmt: skip


class RandomBuild:
    """`build` is for Covey, and `reference` means the same to BuildKit. Their files are in `folder`."""

    def __init__(self, seed: int, folder: Path) -> None:
        self._random, self._context = Random(seed), folder / "context"
        self._pick = self._random.choice
        self._lines, self._contexts = list[tuple[str, str]](), list[str]()
        self._user, self._has_directory = "root", False
        self.needs_debian13, self.names_its_paths = self._chance(0.2), self._chance(0.6)
        self._fill(self._context, 3)
        self._paths = sorted(str(each.relative_to(self._context)) for each in self._context.rglob("*"))
        self._fill(self._context / "keep", 2)
        self._add_links()
        self._ignored = [*self._rules(self._paths), "!keep", "!keep/**"] if self._chance(0.4) else []
        (self._context / ".dockerignore").write_text("\n".join(self._ignored))
        self._add("FROM base AS one\nCOPY keep /s\nFROM base AS two\nARG V U=9")
        kinds = [self._copy] * 5 + [self._directory, self._setting, self._document, self._mount] * 2
        kinds += [self._from_stage] + ([] if self._ignored else [self._exclude, self._parents] * 2)
        for at in range(9):
            if at == 6 and self._chance(0.2) and "VOLUME" not in str(self._lines):
                self._add("FROM two")
            self._pick(kinds)()
        own, other = ("\n".join(each) + "\n" for each in zip(*self._lines, strict=True))
        flags = {"build_arg": ("V=given",)}
        self.build = Build(str(self._context), dockerfile_text=own, flags=flags)
        more = {"build_context": tuple(self._contexts), "no_cache": True}
        self.reference = Build(str(self._context), dockerfile_text=other, flags={**flags, **more})

    def __str__(self) -> str:
        return f"{self.build.dockerfile_text}.dockerignore: {self._ignored}"

    def _chance(self, share: float) -> bool:
        return self._random.random() < share

    def _add(self, line: str, for_buildkit: str = "") -> None:
        self._lines.append((line, for_buildkit or line))

    def _fill(self, folder: Path, depth: int) -> None:
        folder.mkdir()
        folder.chmod(self._pick([0o755, 0o755, 0o775, 0o705]))
        for name in self._random.sample(FILES, self._random.randint(depth, depth + 2)):
            (folder / name).write_text(str(self._random.random()))
            (folder / name).chmod(0o4755 if self._chance(0.02) else self._pick([0o644, 0o755, 0o600]))
        for name in self._random.sample(FOLDERS, depth):
            self._fill(folder / name, depth - 1)

    def _add_links(self) -> None:
        """What is in `keep` is never ignored, so steps can name it without a wildcard."""
        keep = self._context / "keep"
        self._fill(keep / "deep", 1)
        self._fill(keep / "deep/er", 1)
        (keep / "deep/file").write_text("file")
        (keep / "deep/er/own").write_text("own")
        links = {"near": "deep/er", "chain": "near", "deep/er/link": "own", "single": "./deep/file"}
        for name, target in links.items():
            (keep / name).symlink_to(target)
        with tarfile.open(keep / "pack.tgz", "w:gz") as archive:
            archive.add(keep / "deep", "packed")

    def _pattern(self, path: str, *, deep: bool = False) -> str:
        """Return a pattern that is made from a path, and mostly matches it."""
        parts = list[str]()
        for name in path.split("/"):
            first, *rest = ("[[]" if each == "[" else "?" if each in " !]" else each for each in name)
            tail, letter = "".join(rest), name[0] if name[0].isalpha() else "a"
            forms = [first + tail] * 4 + ["*", "*", f"{first}*", f"*{rest[-1]}", f"?{tail}", "[a-m]*"]
            parts.append(self._pick([*forms, f"[^{letter}]*", f"[!{letter}]*", "**"]))
        return f"**/{parts[-1]}" if deep and self._chance(0.4) else "/".join(parts)

    def _rules(self, paths: Sequence[str]) -> list[str]:
        signs = self._pick([[""], ["", ""], ["", "!"], ["", "", "!"]])
        rules = [sign + self._pattern(self._pick(paths), deep=True) for sign in signs]
        # BuildKit may overlook an exception for a folder, which is a listed difference.
        return rules + [f"{each}/**" for each in rules if each.startswith("!")]

    def _source(self) -> str:
        if self._chance(0.6):
            first, slash, rest = self._pattern(self._pick(self._paths)).partition("/")
            if self._ignored:  # BuildKit needs the folders before the first wildcard
                first = first.removesuffix("*") + "*"
            return f"{first}{slash}{rest}".removesuffix("*") + "*"
        names = [
            "keep",
            "keep/deep/",
            "keep/chain",
            "keep/near/link",
            "keep/single",
            "keep/pack.tgz",
            "none*",
        ]
        names += ["keep/near/*", "keep/*/file", "keep/deep/file", "keep/deep/."]
        names += [] if self.names_its_paths else [".", ".", "${NONE:-keep}", "keep/\\\\[*"]
        return self._pick(["", "", "", "./", "/", "../"]) + self._pick(names)

    def _flags(self) -> str:
        flags = (f" --chown={self._pick(USERS)}", f" --chmod={self._pick(['755', '0640', '2775'])}")
        return "".join(each for each in flags if self._chance(0.3))

    def _target(self, *ends: str) -> str:
        return (
            self._pick(["/", "", "./", "/new/", "/$V/"]) + f"t{len(self._lines)}" + self._pick(["/", *ends])
        )

    def _copy(self) -> None:
        words = [self._source() for _ in range(self._pick([1, 1, 2, 3]))]
        words.append(self._target() if len(words) > 1 or "*" in words[0] else self._target("", "/."))
        rest = json.dumps(words, ensure_ascii=False) if self._chance(0.3) else " ".join(words)
        self._add(f"{self._pick(['COPY', 'COPY', 'copy', 'ADD'])}{self._flags()} {rest}")

    def _from_stage(self) -> None:
        source = self._pick(["/s", "s/deep/", "/s/near", "/s/single", "/s/deep/f*"])
        self._add(f"COPY --from={self._pick(['one', '0'])}{self._flags()} {source} {self._target('')}")

    def _filtered(self, start: str, folder: str, rules: Sequence[str], source: str) -> None:
        name, flags, target = f"filtered{len(self._lines)}", self._flags(), self._target()
        copy = shutil.copytree(self._context / folder, self._context.with_name(name), symlinks=True)
        (copy / ".dockerignore").write_text("\n".join([*rules, ".dockerignore"]))
        (self._context / ".dockerignore").unlink(missing_ok=True)
        self._contexts.append(f"{name}={copy}")
        self._add(f"{start}{flags} {source} {target}", f"COPY --from={name}{flags} . {target}")

    def _inside(self, folder: str) -> list[str]:
        root = self._context / folder
        return sorted(str(each.relative_to(root)) for each in root.rglob("*"))

    def _exclude(self) -> None:
        folder = self._pick(["keep", "keep/deep", "keep/near"])
        rules = self._rules(self._inside(folder))
        flags = " ".join(f"--exclude={each}" for each in rules)
        if self.needs_debian13 and "=!" not in flags:  # with a stage, exceptions are a listed difference
            self._filtered(f"COPY --from=one {flags}", folder, rules, folder.replace("keep", "/s"))
        else:
            self._filtered(f"{self._pick(['COPY', 'ADD'])} {flags}", folder, rules, folder)

    def _parents(self) -> None:
        folder = self._pick(["", "", "keep"])
        paths = [each for each in self._inside(folder) if each != ".dockerignore"]
        patterns = [self._pattern(each, deep=True) for each in self._random.sample(paths, 2)]
        sources = " ".join(f"{folder}/./{each}" if folder else each for each in patterns)
        self._filtered("COPY --parents", folder, ["*", *(f"!{each}" for each in patterns)], sources)

    def _directory(self) -> None:
        if self._chance(0.6):
            self._user = self._pick(USERS)
            self._add(f"USER {self._user}")
        self._add(f"WORKDIR {self._pick(['/app', 'sub', '/srv/a/b', '/$V', '../up', '/new/', '/bin/new'])}")
        self._has_directory = True
        if self._chance(0.5):
            self._add(f"COPY{self._flags()} keep/deep/file {self._pick(['.', './', '..'])}")

    def _setting(self) -> None:
        self._add("\n".join(self._random.sample(SETTINGS, 2)))

    def _document(self) -> None:
        text = " ".join(self._random.choices(TEXTS, k=8))
        start = self._pick(["<<EOF", "<<EOF", "<<-EOF", "<<'EOF'", '<<-"EOF"'])
        self._add(f"COPY{self._flags()} {start} {self._target('')}\n{text}\nEOF")

    def _mount(self) -> None:
        sources = ["keep/deep", "./keep/chain", "/keep", *([] if self.names_its_paths else [".", ""])]
        bind = f"type=bind,source={self._pick(sources)}{self._pick(['', ',rw', ',readonly', ',rw=false'])}"
        target = self._pick(["/m", "m", *(["", "."] if self._has_directory else [])])
        options = self._pick([bind, self._pick(MOUNTS)])
        options += f",{self._pick(['target', 'dst', 'destination'])}={target}" if target else ""
        listed = f"find {target or '.'} -mindepth 1 ! -name buildah-cache-lockfile"  # a listed difference
        script = f"{listed} -exec stat -c '%n %a %u' {{}} + | sort >/seen{len(self._lines)}"
        if self.needs_debian13:
            script = f"<<EOF\n{script}\necho \\$V \"$V\" '$V' >/said\nEOF"
        if self._user != "root":
            self._user = "root"
            self._add("USER root")
        self._add(f"RUN --mount={options} {script}")


def keep_only(context: Path, patterns: Sequence[str]) -> None:
    """Remove what a client would not send for these patterns: all but their matches, and what links there point at."""
    script = 'shopt -s globstar dotglob nullglob; IFS=; for each; do printf "%s\\n" $each; done'
    globs = (each.replace("[!", "[\\!") for each in patterns)
    found = run("bash", "-c", script, "-", *globs, folder=context, environment={"LC_ALL": "C.UTF-8"})
    named = [context / each for each in (".dockerignore", *found.splitlines()) if each]
    whole, links = {each.resolve() for each in named}, set[Path]()
    for path in named:  # which grows
        for link in (
            each.parent.resolve() / each.name for each in (path, *path.parents) if each.is_symlink()
        ):
            if link not in links:
                links.add(link)
                named.append(link.parent / os.readlink(link))
    needed = {above for each in whole | links for above in (each, *each.parents)}
    for path in sorted(context.rglob("*"), reverse=True):
        if path not in needed and whole.isdisjoint(path.parents):
            (path.rmdir if path.is_dir() and not path.is_symlink() else path.unlink)()
