#!/usr/bin/env bash
# Builds the Debian package of this checkout, for the release of this machine. For `make deb`, and for `covey node add`,
# which shows the steps, and takes the exit code 69 for a failed download (cli/hosts/host_build.py).
# It needs python3-venv and a package index, but no root. It prints the path of the package. See also build-for.sh.
#
#   [ARCH=amd64|arm64] deploy/deb/build.sh [FOLDER]    where the package goes [dist]
#
# Nothing is emulated for another architecture: only the wheels differ. A release has the same versions of Python and
# libc on all architectures, and Python's bytecode is portable.
#
# The package has a virtual environment in /usr/lib/covey/package. `postinst` says how the programs run from it.
set -euo pipefail
umask 022
checkout=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../..")
output=$(realpath -m "${1:-$checkout/dist}")
cd "$checkout"
. deploy/deb/origin.sh
home=/usr/lib/covey/package
docs=/usr/share/doc/covey
plugins=/usr/local/lib/covey # for packages that add commands; upgrades leave it alone

fail() { printf 'build.sh: %s\n' "$*" >&2; exit 1; }
step() { printf '[%s/5] %s\n' "$@" >&2; }

command -v dpkg-deb >/dev/null || fail "there is no dpkg-deb; build the package on the Debian or Ubuntu release that it is for"
architecture=$(target_architecture)
/usr/bin/python3 -c 'import ensurepip, tomllib' 2>/dev/null ||
    fail "/usr/bin/python3 must be 3.11 or newer, with venv; on Debian 12, Ubuntu 24.04 or newer: apt-get install python3-venv"
python=$(realpath /usr/bin/python3)
libc=$(getconf GNU_LIBC_VERSION | cut -d' ' -f2)

mkdir -p build "$output"
work=$(mktemp -d "$checkout/build/deb.XXXX")
trap 'rm -rf "$work"' EXIT
tree=$work/tree
venv=$tree$home
site=$venv/lib/${python##*/}/site-packages
native=$venv # the same projects for this machine's architecture, for the steps that run Covey
[[ $architecture == "$(dpkg --print-architecture)" ]] || native=$work/native

project() { "$python" -c 'import sys, tomllib; print(tomllib.load(sys.stdin.buffer)["project"][sys.argv[1]])' "$1" <pyproject.toml; }

# As in 0.4.0~dev0-20260131.120000.g1234abc+debian13, which apt sorts before 0.4.0. The time is the commit's, and stands
# before its id, so that apt takes a later one for an upgrade. cli/hosts/package_file.py reads and predicts this form.
version() {
    local release commit
    IFS=+ read -r release commit < <("$python" -B -c 'from covey.version import VERSION; print(VERSION)')
    printf '%s-%s%s+%s' "$(sed -E 's/\.?(a|b|rc|dev)/~\1/' <<<"$release")" "$(date -ud "@$time" +%Y%m%d.%H%M%S)" \
        "${commit:+.$commit}" "$(this_system)"
}

install_python_packages() (
    step 1 "downloading the Python packages"
    "$python" -m venv "$work/tools"
    "$python" -m venv --without-pip "$native"
    pip=("$work/tools/bin/python" -m pip -q --disable-pip-version-check --no-input)
    download=(download --no-deps --only-binary :all: --require-hashes -r requirements-host.lock -d "$work/wheels")
    install=(install --find-links wheels --only-binary :all: --no-compile 'covey[acme,etcd,notify,otel]')
    "${pip[@]}" "${download[@]}" || exit $(($? > 128 ? $? : 69))
    if [[ $native != "$venv" ]]; then
        mapfile -t platforms < <(wheel_platforms "$architecture" "$libc" | sed 's/^/--platform=/')
        "${pip[@]}" "${download[@]}" "${platforms[@]}" ||
            fail "cannot download the wheels for $architecture with libc $libc; check that your package index has them"
    fi
    step 2 "installing them"
    # From here on, pip sees only these wheels. Those that only build Covey's are not installed.
    unset "${!PIP_@}" PYTHONPATH
    export PIP_CONFIG_FILE=/dev/null PIP_NO_INDEX=1
    cd "$work"
    COVEY_DEB_TIME=$time "${pip[@]}" wheel --find-links wheels --no-deps -w wheels "$checkout"
    "${pip[@]}" --python "$native/bin/python" "${install[@]}"
    if [[ $native != "$venv" ]]; then
        "$python" -m venv --without-pip "$venv"
        "${pip[@]}" "${install[@]}" "${platforms[@]}" --target "$site"
        mv "$site"/bin/{covey,coveyd} "$venv/bin/"
        rm -r "${site:?}/bin"
    fi
)

make_relocatable() { # Nothing may name the folder of this build.
    local program
    mv "$venv/bin" "$work/bin"
    mkdir "$venv/bin"
    ln -s "$python" "$venv/bin/python"
    for program in covey coveyd; do
        { echo "#!$home/bin/python"; sed -n '/^import /,$p' "$work/bin/$program"; } >"$venv/bin/$program"
        chmod 755 "$venv/bin/$program"
    done
    printf 'home = /usr/bin\ninclude-system-site-packages = false\n' >"$venv/pyvenv.cfg"
    echo "$plugins" >"$site/covey-plugins.pth"
    rm -rf "$venv"/{include,.gitignore}
    find "$site/numpy" -name tests -prune -exec rm -r {} +
    find "$site" -type f -exec chmod 644 {} + # wheels come with all sorts of modes, and have no programs here
    chmod 755 "$site/covey/deploy/install.sh"
    "$python" -m compileall -q -f -j 0 --invalidation-mode timestamp -s "$tree" -p / "$site"
}

add_system_files() {
    local program
    mkdir -p "$tree"/usr/{bin,lib/systemd/system,share/{bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d}}
    sed -e 's|/usr/local/bin/coveyd|/usr/bin/coveyd|' -e "/^Description=/a Documentation=man:coveyd(8) file:$docs/docs/index.md" \
        deploy/coveyd.service >"$tree/usr/lib/systemd/system/coveyd.service"
    install -D -m 644 deploy/deb/needrestart.conf "$tree/etc/needrestart/conf.d/covey.conf"
    install -D -m 644 deploy/deb/lintian-overrides "$tree/usr/share/lintian/overrides/covey"
    for program in covey coveyd; do
        ln -s "../lib/covey/current/bin/$program" "$tree/usr/bin/$program"
        completion "$program" bash >"$tree/usr/share/bash-completion/completions/$program"
        completion "$program" zsh >"$tree/usr/share/zsh/vendor-completions/_$program"
        completion "$program" fish >"$tree/usr/share/fish/vendor_completions.d/$program.fish"
    done
}

add_documents() {
    mkdir -p "$tree$docs/examples"
    cp -r README.md SECURITY.md docs "$tree$docs/"
    cp -r deploy/{stacks,monitoring,portainer} "$tree$docs/examples/"
    rm -rf "$tree$docs"/examples/stacks/*/{secrets,.env,root.pem,.gitignore} # left by trying a sample in this checkout
    find "$tree$docs" \( -name __pycache__ -o -name generate.py \) -prune -exec rm -r {} +
    chmod -R u=rwX,go=rX "$tree$docs"
    "$native/bin/python" -I -B deploy/deb/documents.py "$tree"
    gzip -9n <CHANGELOG.md >"$tree$docs/changelog.gz"
    printf 'covey (%s) unstable; urgency=medium\n\n  * Built from the source; changelog.gz lists what has changed.\n\n -- %s  %s\n' \
        "$version" "$(maintainer)" "$(date -uRd "@$time")" | gzip -9n >"$tree$docs/changelog.Debian.gz"
}

check_imports() { # Some of these are imported only when a feature is first used.
    "$native/bin/python" -I -B -c 'import acme.client, aetcd, apprise, dns.update, grpc, lexicon.config, numpy, opentelemetry.sdk, re2, sys, watchfiles
__import__("backports.zstd" if sys.version_info < (3, 14) else "compression.zstd")'
}

completion() { env "_${1^^}_COMPLETE=$2_source" "$native/bin/python" -I "$native/bin/$1"; }

# The packages of the system's libraries that the wheels use. pip chose the wheels by the version of libc.
# ldd reads only this machine's wheels; tests/vm/test_arm64.py checks that those for arm64 need no more.
libraries() {
    find "$native" -name '*.so' -exec ldd {} + | awk '$3 ~ "^(/usr)?/lib" { print $3 }' | grep -vF "$work" |
        sed -E 's|.*(/[^/]+/[^/]+)$|*\1|' | sort -u | xargs -d '\n' dpkg-query --search | cut -d: -f1 | sort -u |
        sed "s/^libc6$/& (>= $libc)/" | paste -sd, | sed 's/,/, /g'
}

add_control_files() {
    local script needs
    needs="${python##*/}, $(libraries)"
    mkdir "$tree/DEBIAN"
    cat >"$tree/DEBIAN/control" <<END
Package: covey
Version: $version
Architecture: $architecture
Maintainer: $(maintainer)
Section: admin
Priority: optional
Installed-Size: $(du -sk "$tree" | cut -f1)
$(deploy/install.sh --control | sed "s/^Depends:/& $needs,/")
Description: cluster scheduler for containers
$(project description | fold -s -w 78 | sed 's/^/ /; s/ $//')
 .
 This package was built for $(. /etc/os-release && echo "$PRETTY_NAME").
END
    (cd "$tree" && find etc -type f -printf '/%p\n' >DEBIAN/conffiles && find usr -type f -exec md5sum {} + >DEBIAN/md5sums)
    for script in postinst prerm postrm; do
        sed '/^\. \.\/unit\.sh/{r deploy/deb/unit.sh
            d}' "deploy/deb/$script" >"$tree/DEBIAN/$script"
        chmod 755 "$tree/DEBIAN/$script"
    done
}

unset SOURCE_DATE_EPOCH # dpkg-deb would change the times of the files, by which Python trusts what is compiled
time=$(source_time)
version=$(version)
install_python_packages >&2
step 3 "compiling"
make_relocatable >&2
check_imports
step 4 "writing the manual"
add_system_files
add_documents
add_control_files
step 5 "compressing"
chmod -R g-s "$tree"
package=$work/covey_${version}_$architecture.deb
dpkg-deb --root-owner-group -Zxz -z1 --build "$tree" "$package" >/dev/null # higher levels take minutes to save a tenth
publish "$package" "$output"
