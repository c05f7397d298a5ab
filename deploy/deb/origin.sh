# What build.sh and build-for.sh share: where a package comes from, and where it goes. They run in the checkout.

this_system() (. /etc/os-release && tr -cd 'a-z0-9.' <<<"$ID${VERSION_ID:-}")

target_architecture() { # Debian's name of ARCH. By default, it is this machine's.
    local own
    own=$(dpkg --print-architecture)
    case ${ARCH:-$own} in
        amd64 | x86_64) echo amd64 ;;
        arm64 | aarch64) echo arm64 ;;
        "$own") echo "$own" ;;
        *) fail "cannot build for ARCH='$ARCH'; choose amd64 or arm64. A Raspberry Pi needs a 64-bit system, and arm64" ;;
    esac
}

wheel_platforms() { # ARCHITECTURE LIBC. All tags of wheels that run there (PEP 600): pip infers no older ones.
    local -A machines=([amd64]=x86_64 [arm64]=aarch64)
    seq -f "manylinux_2_%g_${machines[$1]}" "${2#2.}" -1 5
    echo "manylinux2014_${machines[$1]}"
}

source_time() { # That of the commit, unless files have changed since.
    local changes
    if [[ ${COVEY_DEB_TIME:-} ]]; then
        echo "$COVEY_DEB_TIME"
    elif [[ -e .git ]] && changes=$(git status --porcelain) && [[ -z $changes ]]; then
        git log -1 --format=%ct
    else
        date +%s
    fi
}

maintainer() { # Whoever builds it, as Debian's tools or git know them. Covey has no address of its own.
    local name=${DEBFULLNAME:-$(git config user.name 2>/dev/null)} address=${DEBEMAIL:-$(git config user.email 2>/dev/null)}
    [[ $address != *'<'* ]] || { echo "$address"; return; }
    echo "${COVEY_DEB_MAINTAINER:-${name:-The maintainers of Covey}${address:+ <$address>}}"
}

publish() { # FILE FOLDER. The folder keeps one package for each system and architecture.
    rm -f "$2"/covey_*+"${1##*+}"
    mv "$1" "$2/"
    echo "$2/${1##*/}"
}
