# What build.sh and build-for.sh share: where a package comes from, and where it goes. They run in the checkout.

this_system() (. /etc/os-release && tr -cd 'a-z0-9.' <<<"$ID${VERSION_ID:-}")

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
