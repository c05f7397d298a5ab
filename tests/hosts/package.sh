#!/usr/bin/env bash
# Builds Covey's package for Debian 13, unless it is cached, and prints its path.
#
#   package.sh           of this checkout, with uncommitted changes; AS_RELEASE=99.0.0 gives it another version
#   package.sh COMMIT    of a commit
#
# deploy/deb/build.sh runs whenever the packaging has changed. If only the code has, the changed files are put into a copy
# of that package, which takes seconds. The copy keeps the documents, the carried source and the commit id of the original.
. "$(dirname "${BASH_SOURCE[0]}")/cache.sh"
code=(covey manager agent gateway node devcluster)
packaging=(deploy/deb deploy/coveyd.service deploy/install.sh pyproject.toml requirements-host.lock covey/version.py)

checksums() (cd "$source" && find "$@" -type f -exec sha256sum {} + | sort)

copy_source() (
    cd "$checkout"
    if [[ $1 ]]; then
        git archive "$1"
    elif [[ -e .git ]]; then
        git ls-files -z --cached --others --exclude-standard | tar --null -T - --ignore-failed-read -c
        mkdir "$source/.git" && git rev-parse HEAD >"$source/.git/HEAD" # for covey/version.py
    else
        tar -c --exclude=./{build,dist,.venv} --exclude=__pycache__ .
    fi | tar -C "$source" --no-same-owner -x
    [[ -z ${AS_RELEASE:-} ]] || sed -i "s/^RELEASE = .*/RELEASE = \"$AS_RELEASE\"/" "$source/covey/version.py"
)

build() {
    local root=$1/root
    copy_builder "$root"
    cp -a "$source" "$root/srv/covey"
    in_root "$root" env -u PIP_FIND_LINKS -u ARCH PIP_CERT=/etc/ssl/certs/ca-certificates.crt COVEY_DEB_TIME="$(date +%s)" \
        /srv/covey/deploy/deb/build.sh /srv/dist
    mv "$root"/srv/dist/*.deb "$1/"
    rm -rf --one-file-system "$root"
    checksums "${code[@]}" >"$1/checksums"
}

unpack() { dpkg-deb --raw-extract "$cache/$built"/*.deb "$1/tree"; }

replace_code() { # The copies are hard links, so no file may be changed in place.
    local root=$1/root tree=$1/root/tree site=usr/lib/covey/package/lib/python3.13/site-packages
    cached "$built-unpacked" unpack
    cp -al "$cache/builder" "$root"
    cp -al "$cache/$built-unpacked/tree" "$tree"
    checksums "${code[@]}" >"$1/checksums"
    comm -23 {"$cache/$built","$1"}/checksums | while read -r _ file; do rm -f "$tree/$site/$file"; done
    comm -13 {"$cache/$built","$1"}/checksums | while read -r _ file; do install -D -m 644 {"$source","$tree/$site"}/"$file"; done
    in_root "$root" python3 -m compileall -q --invalidation-mode timestamp -s /tree -p / "${code[@]/#//tree/$site/}"
    sed -Ei "/^Version:/s/-[0-9]{8}\.[0-9]{6}/-$(date -u +%Y%m%d.%H%M%S)/" "$tree/DEBIAN/control"
    rm "$tree/DEBIAN/md5sums" # dpkg computes them at the installation
    env -u SOURCE_DATE_EPOCH dpkg-deb --root-owner-group -Zzstd -z1 --build "$tree" "$1"
    rm -rf --one-file-system "$root"
}

. "$here/builder.sh"
mkdir -p "$checkout/build/hosts"
source=$(mktemp -d "$checkout/build/hosts/source.XXXXXX")
trap 'rm -rf "$source"' EXIT
copy_source "${1:-}"
[[ ! -d $source/cli ]] || code+=(cli) # up to 0.8.0, the command is in covey
built=package-$(checksums "${packaging[@]}" | digest)
name=$built
cached "$built" build
if [[ $(checksums "${code[@]}") != "$(<"$cache/$built/checksums")" ]]; then
    name=$built-$(checksums "${code[@]}" | digest)
    cached "$name" replace_code
fi
echo "$cache/$name"/*.deb
