#!/usr/bin/env bash
# Builds the manual as a web site in build/site. It needs no root, and does not use .venv.
#
# The generator is installed into build/site-tools. Any warning, such as a broken link, fails the build and leaves no site.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

fail() {
    printf 'make site: %s\n' "$1" >&2
    exit 1
}

tools=build/site-tools
python3 -c 'import sys; sys.exit(sys.version_info < (3, 11))' || fail "put Python 3.11 or newer on the PATH, as python3"
want=$({ python3 -VV; pwd; cat requirements-site.lock; } | cksum)
if [[ ! -x $tools/bin/python || ! -r $tools/.covey-setup || $(<"$tools/.covey-setup") != "$want" ]]; then
    printf 'creating %s\n' "$tools"
    python3 -m venv --clear "$tools" || fail "python3 cannot create a virtual environment; install python3-venv"
    "$tools/bin/python" -m pip -qq --disable-pip-version-check --no-input install \
        --no-deps --only-binary :all: --require-hashes -r requirements-site.lock
    printf '%s' "$want" >"$tools/.covey-setup"
fi

# Always from scratch: Sphinx would not check the links of an unchanged page again.
rm -rf build/site
work=$(mktemp -d build/site-XXXXXX)
trap 'rm -rf "$work"' EXIT
"$tools/bin/sphinx-build" --quiet --fail-on-warning --conf-dir deploy/site --doctree-dir "$work/cache" . "$work/html" ||
    fail "correct what the messages above name. A page that is in no toctree needs a row in docs/index.md"
cp "$work/html/README.html" "$work/html/index.html"
mv "$work/html" build/site
printf 'The site is in build/site. To read it: python3 -m http.server --bind 127.0.0.1 --directory build/site\n'
