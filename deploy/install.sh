#!/usr/bin/env bash
# Installs the system packages that Covey needs on a host. It can be run again at any time: if nothing is
# missing, it changes nothing.
#
#   deploy/install.sh          what a node needs to run services
#   deploy/install.sh --dev    also what `covey dev`, the demo and the tests need
#   deploy/install.sh --list   list the missing packages, and install nothing
#
# Packages with a daemon (docker-registry, etcd-server, prometheus, postgresql) do not start it: Covey runs its own.
set -euo pipefail

# PACKAGE=PROGRAM[|PROGRAM...]: the Debian package, and what Covey needs of it: any one of these programs or files.
# What is there counts, whoever installed it: Docker's own packages, for example, bring a runc and exclude Debian's.
runtime=(
    "runc=crun|runc" conmon=conmon "catatonit=catatonit|docker-init|tini"       # containers
    skopeo=skopeo containers-storage=containers-storage                         # images
    golang-github-containers-common=/usr/share/containers/seccomp.json          # default seccomp profile, image policy
    iproute2=ip nftables=nft                                                    # tools for looking at the network
    wireguard-go=wireguard-go                    # encrypted networks, if the kernel has no WireGuard
    python3=python3 python3-venv=venv            # Covey itself
    ca-certificates=/etc/ssl/certs/ca-certificates.crt
)
dev=(
    docker-registry=docker-registry              # registry of dev clusters
    busybox-static=busybox iputils-ping=ping curl=curl bind9-dnsutils=nslookup  # contents of the sample images
    util-linux=nsenter procps=pkill make=make git=git
    etcd-server=etcd                             # started by the tests that store the cluster state in etcd
    prometheus=promtool                          # tests the alerts of deploy/monitoring
    iptables=iptables-legacy mount=mount         # for the tests with a host's firewall, and with a full disk
    strace=strace                                # records disk writes for the power-loss test
    "postgresql=/usr/lib/postgresql/*/bin/initdb"  # contents of the image for the tests with a database
)
daemons=(docker-registry etcd-server prometheus postgresql)
declare -A units=([etcd-server]=etcd) # where the unit's name is not the package's

fail() {
    printf 'install.sh: %s\n' "$*" >&2
    exit 1
}

usage() {
    sed -n '2,9s/^# \{0,1\}//p' "$0"
}

needs=("${runtime[@]}")
only_list=
for argument in "$@"; do
    case "$argument" in
        --dev) needs+=("${dev[@]}") ;;
        --list) only_list=yes ;;
        -h | --help) usage; exit 0 ;;
        *) fail "unknown argument '$argument'; see install.sh --help" ;;
    esac
done

is_there() {
    case "$1" in
        /*) compgen -G "$1" >/dev/null ;;
        venv) python3 -c 'import ensurepip, venv' 2>/dev/null ;;
        *) type -P "$1" >/dev/null ;;
    esac
}

missing_packages() {
    local need program programs
    for need in "${needs[@]}"; do
        IFS='|' read -ra programs <<<"${need#*=}"
        for program in "${programs[@]}"; do
            ! is_there "$program" || continue 2
        done
        printf '%s\n' "${need%%=*}"
    done
}

mapfile -t missing < <(missing_packages)
if ((${#missing[@]} == 0)); then
    exit 0
fi
if [[ $only_list ]]; then
    printf '%s\n' "${missing[@]}"
    exit 0
fi

if ! command -v apt-get >/dev/null; then
    name=$(. /etc/os-release 2>/dev/null && printf '%s' "${PRETTY_NAME:-}") || name=
    fail "this is ${name:-an unknown system}, which has no apt. This script supports Debian 12 or newer, and derivatives." \
        "On other systems, install what these packages contain yourself: ${missing[*]}"
fi
((EUID == 0)) || fail "run this as root to install the missing packages: ${missing[*]}"

# invoke-rc.d runs /usr/sbin/policy-rc.d to check whether a new daemon may start; an existing one is kept.
# systemd does not use it, so its units are masked. Both are undone at the end, and the new daemons are
# disabled. A daemon that was installed before is not touched.
policy=/usr/sbin/policy-rc.d
wrote_policy=
masked=()
fresh=()
restore() {
    [[ -z $wrote_policy ]] || rm -f "$policy"
    for unit in "${masked[@]}"; do
        systemctl unmask --quiet "$unit.service" || true
    done
    for unit in "${fresh[@]}"; do
        [[ ! -e /etc/init.d/$unit ]] || update-rc.d "$unit" disable >/dev/null 2>&1 || true
        [[ ! -d /run/systemd/system ]] || systemctl disable --quiet "$unit.service" 2>/dev/null || true
    done
}
trap restore EXIT

for daemon in "${daemons[@]}"; do
    [[ " ${missing[*]} " == *" $daemon "* ]] || continue
    unit=${units[$daemon]:-$daemon}
    fresh+=("$unit")
    if [[ ! -e $policy ]]; then
        printf '#!/bin/sh\nexit 101\n' >"$policy"
        chmod 755 "$policy"
        wrote_policy=yes
    fi
    if [[ -d /run/systemd/system ]]; then
        systemctl mask --quiet "$unit.service" && masked+=("$unit")
    fi
done

printf 'installing: %s\n' "${missing[*]}"
export DEBIAN_FRONTEND=noninteractive
apt=(apt-get -q -y -o DPkg::Lock::Timeout=300 -o Acquire::Retries=3)
# Nothing on the host is removed for Covey's sake: apt then refuses, and says what stands in the way.
install() {
    "${apt[@]}" install --no-install-recommends --no-remove "$@" </dev/null
}
# The existing package lists usually suffice; updating them takes half a minute.
if ! install "${missing[@]}" && ! { "${apt[@]}" update && install "${missing[@]}"; }; then
    refused=()
    for package in "${missing[@]}"; do
        install "$package" || refused+=("$package")
    done
    ((${#refused[@]} == 0)) ||
        fail "apt-get could not install ${refused[*]} without removing other packages, or could not find them; see its" \
            "output above. Check the network and the package sources, or install what these packages contain in another way."
fi
