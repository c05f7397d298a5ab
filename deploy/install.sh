#!/usr/bin/env bash
# Installs the system packages that Covey needs on a host. It can be run again at any time: if nothing is
# missing, it changes nothing. It fails if a program is too old.
#
#   deploy/install.sh            what a node needs to run services, and what only some features need
#   deploy/install.sh --demo     also what `covey dev`, the demo and the tutorials need
#   deploy/install.sh --dev      all that, and what the tests need
#   deploy/install.sh --list     list the missing packages that a node cannot do without, and install nothing
#   deploy/install.sh --control  print the packages as fields of a Debian package, and install nothing
#
# Packages with a daemon, such as haproxy and docker-registry, do not start it: Covey runs its own.
set -euo pipefail

supported="Covey supports Debian 12 or newer, Ubuntu 24.04 or newer, and systems that are based on these"
root=${COVEY_INSTALL_ROOT:-} # for tests: where the host's files are
# Where coveyd looks for programs, whatever the PATH is (covey/io/process.py).
places=(/usr/local/sbin /usr/local/bin /usr/sbin /usr/bin /sbin /bin /usr/libexec/podman /usr/lib/podman)

# PACKAGE=PROGRAM[|PROGRAM...]: the Debian package, and what Covey needs of it: any one of these programs or files.
# What is there counts, whoever installed it: Docker's own packages, for example, bring a runc and exclude Debian's.
# crun needs less CPU time than runc, but only does all that Covey needs on cgroup v2 (agent/runtime/oci/oci_program.py).
# Ubuntu's AppArmor profile for crun takes the network from containers with no-new-privileges, so crun does not count there.
oci=runc runtimes='crun|runc'
if [[ $(. "$root/etc/os-release" 2>/dev/null && echo "${ID:-} ${ID_LIKE:-}") == *ubuntu* ]]; then
    runtimes=runc
elif [[ -e $root/sys/fs/cgroup/cgroup.controllers ]]; then
    oci=crun
fi
runtime=(
    "$oci=$runtimes" conmon=conmon "catatonit=catatonit|docker-init|tini-static"  # containers
    skopeo=skopeo containers-storage=containers-storage                         # images
    golang-github-containers-common=/usr/share/containers/seccomp.json          # default seccomp profile, image policy
    iproute2=ip nftables=nft                                                    # tools for looking at the network
    wireguard-go=wireguard-go                    # encrypted networks, if the kernel has no WireGuard
    ca-certificates=/etc/ssl/certs/ca-certificates.crt
    tzdata=/usr/share/zoneinfo/UTC               # time zones of scheduled jobs
)
# A node works without these, but for one feature.
optional=(
    haproxy=haproxy                              # HTTP routes
    restic=restic                                # scheduled backups
    btrfs-progs=btrfs                            # standby copies of volumes
    procps=ps                                    # `covey top`
)
# The oldest versions that will do. Programs that are not named may have any.
declare -A oldest=([runc]=1.1 [crun]=1.4 [conmon]=2.1 [skopeo]=1.4 [python3]=3.11)
demo=(
    docker-registry=docker-registry              # registry of dev clusters
    busybox-static=busybox iputils-ping=ping curl=curl  # contents of the sample images
    vde-wirefilter=wirefilter vdeplug=vde_plug   # `covey dev slow`, if the kernel has no netem
    redis-tools=redis-check-rdb                  # the sample database
    buildah=buildah                              # builds images for `covey build` and `docker build`
    util-linux=nsenter
)
dev=(
    "${demo[@]}" make=make git=git
    runc=runc                                    # some tests call it
    dnsmasq-base=dnsmasq                         # a server at a fixed address in tests
    bind9-dnsutils=dig                           # asks the DNS server in tests
    etcd-server=etcd                             # started by the tests that store the cluster state in etcd
    prometheus=promtool                          # tests the alerts of deploy/monitoring
    iptables=iptables-legacy mount=mount         # for the tests with a host's firewall, and with a full disk
    chromium=chromium                            # the browser for the tests of the dashboard
    pebble=pebble                                # an ACME CA for the tests of certificates
    pdns-server=/usr/sbin/pdns_server "pdns-backend-sqlite3=/usr/lib/*/pdns/libgsqlite3backend.so"  # and their name server
    rsyslog=rsyslogd "rsyslog-openssl=/usr/lib/*/rsyslog/lmnsd_ossl.so"  # collector for the tests of log drivers
    wireguard-tools=wg-quick                     # a VPN in tests
    gnupg=gpg                                    # signs images in tests
    openssh-sftp-server=/usr/lib/openssh/sftp-server  # a destination for backups in tests
    strace=strace                                # records disk writes for the power-loss test
    debootstrap=debootstrap openssh-client=ssh   # for the test hosts with systemd
    "postgresql=/usr/lib/postgresql/*/bin/initdb"  # contents of the image for the tests with a database
    mariadb-server-core=/usr/sbin/mariadbd mariadb-client=mariadb-dump sqlite3=sqlite3  # for the tests of their dumps
)
daemons=(rsyslog haproxy docker-registry etcd-server prometheus postgresql pdns-server)
declare -A units=([etcd-server]=etcd [pdns-server]=pdns) # where the unit's name is not the package's

fail() {
    printf 'install.sh: %s\n' "$*" >&2
    exit 1
}

usage() {
    sed -n '2,11s/^# \{0,1\}//p' "$0"
}

control_fields() {
    local IFS=,
    printf 'Depends: %s\nRecommends: %s\nSuggests: buildah,openssh-client\n' "${runtime[*]%%=*}" "${optional[*]%%=*}" |
        sed "s/,/, /g; s/ $oci,/ runc | crun,/" # apt cannot choose by the host, and runc works on all
}

needs=("${runtime[@]}")
# In a clone, setup.sh needs a Python. An installed package has one, perhaps that of uv.
[[ ! -e ${0%install.sh}setup.sh ]] || needs+=(python3=python3 python3-venv=venv)
only_list= quiet=
for argument in "$@"; do
    case "$argument" in
        --demo) needs+=("${demo[@]}") quiet=yes ;;
        --dev) needs+=("${dev[@]}") quiet=yes ;;
        --list) only_list=yes ;;
        --control) control_fields; exit 0 ;;
        -h | --help) usage; exit 0 ;;
        *) fail "unknown argument '$argument'; see install.sh --help" ;;
    esac
done
[[ $only_list ]] || ! command -v apt-get >/dev/null || needs+=("${optional[@]}")

# Prints where a program is: the Pythons that setup.sh chooses from, or the path that coveyd would use. Tests use the PATH.
paths_of() {
    local place
    if [[ $1 == python3 ]]; then
        type -P "$root/usr/bin/python3" python3 python3.{15,14,13,12,11}
        return
    fi
    for place in "${places[@]}"; do
        [[ -f $root$place/$1 && -x $root$place/$1 ]] && printf '%s\n' "$root$place/$1" && return
    done
    [[ $1 != runc && " ${dev[*]} " == *"=$1 "* ]] && type -P "$1" # nodes need runc too, and ignore this PATH
}

is_there() {
    case "$1" in
        /*) compgen -G "$root$1" >/dev/null ;;
        venv) python3 -c 'import ensurepip, venv' 2>/dev/null ;;
        *) [[ $(paths_of "$1") ]] ;;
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

# Prints a line for each need whose programs are there, but all too old. One that tells no version is not judged.
old_programs() {
    local need program programs path version old
    for need in "${needs[@]}"; do
        IFS='|' read -ra programs <<<"${need#*=}"
        old=
        for program in "${programs[@]}"; do
            [[ ${oldest[$program]:-} ]] || continue 2
            while read -r path; do
                [[ $("$path" --version 2>/dev/null </dev/null) =~ [0-9]+(\.[0-9]+)+ ]] || continue 3
                version=${BASH_REMATCH[0]}
                printf '%s\n' "${oldest[$program]}" "$version" | sort --version-sort --check=quiet && continue 3
                old=${old:-"$path is version $version, and Covey needs ${oldest[$program]} or newer"}
            done < <(paths_of "$program")
        done
        [[ -z $old ]] || printf '%s\n' "$old"
    done
}

this_system() {
    local name
    name=$(. "$root/etc/os-release" 2>/dev/null && printf '%s' "${PRETTY_NAME:-}") || name=
    printf 'This is %s. %s.' "${name:-an unknown system}" "$supported"
}

refuse_old_programs() {
    local old
    old=$(old_programs)
    [[ -z $old ]] || fail "${old//$'\n'/; }. $(this_system) Upgrade the system, or put newer programs into /usr/local/bin."
}

refuse_old_programs
mapfile -t missing < <(missing_packages)
if ((${#missing[@]} == 0)); then
    exit 0
fi
if ! command -v apt-get >/dev/null; then
    lacking=()
    for need in "${needs[@]}"; do
        [[ " ${missing[*]} " != *" ${need%%=*} "* ]] || lacking+=("${need#*=}")
    done
    lacking=("${lacking[@]//|/ or }")
    fail "there is no apt. $(this_system) Elsewhere it is not tested, and containers get no SELinux label." \
        "To try it, provide these yourself:$(printf ' %s;' "${lacking[@]}") then run this again."
fi
if [[ $only_list ]]; then
    printf '%s\n' "${missing[@]}"
    exit 0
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
        # Also while systemd does not run, as in the build of an image: some packages have no script for init.d.
        systemctl disable --quiet "$unit.service" 2>/dev/null || true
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
log=$root/var/log/covey-install.log
if [[ $quiet ]]; then
    : >"$log"
    printf "apt's output goes to %s\n" "$log"
fi
run_apt() {
    if [[ $quiet ]]; then
        "${apt[@]}" "$@" </dev/null &>>"$log"
    else
        "${apt[@]}" "$@" </dev/null
    fi
}
# Nothing on the host is removed for Covey's sake: apt then refuses, and says what stands in the way.
install() {
    local options=(install --no-install-recommends --no-remove "$@") all
    if [[ $quiet ]]; then
        mapfile -t all < <("${apt[@]}" --simulate "${options[@]}" 2>/dev/null | sed -n 's/^Inst \([^ ]*\).*/\1/p' | sort)
        ((${#all[@]} == 0)) || printf 'with dependencies, %d packages: %s\n' "${#all[@]}" "${all[*]}"
    fi
    run_apt "${options[@]}"
}
# The existing package lists usually suffice; updating them takes half a minute.
if ! install "${missing[@]}" && ! { run_apt update && install "${missing[@]}"; }; then
    refused=()
    for package in "${missing[@]}"; do
        install "$package" || refused+=("$package")
    done
    if ((${#refused[@]} > 0)); then
        [[ -z $quiet ]] || cat "$log" >&2
        fail "apt-get could not install ${refused[*]} without removing other packages, or could not find them; see its" \
            "output above. Check the network and the package sources, or install what these packages contain in another way." \
            "$(this_system)"
    fi
fi
refuse_old_programs
