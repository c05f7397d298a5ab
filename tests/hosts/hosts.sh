#!/usr/bin/env bash
# Debian 13 hosts with systemd, udev, networkd, resolved, sshd and apt, in namespaces of this machine's kernel. Run as root.
# Their network has no way out. See conftest.py.
#
#   hosts.sh up N...          boot host hN at 192.0.2.N, blank or as it was left; `reboot` and `poweroff` work in it
#   hosts.sh on N CMD...      run a command in it, without ssh
#   hosts.sh outside CMD...   run a command of this machine at 192.0.2.100, where ssh reaches the hosts as root or admin
#   hosts.sh cut N...         cut its power
#   hosts.sh cable N out|in   take it off the network, or put it back; it keeps running
#   hosts.sh down             stop this set of hosts, and delete their disks
#   hosts.sh clean            do that for all sets of this checkout, and stop its builds
#
# COVEY_HOSTS_NAME names the set, so that several can run side by side. It must be unique on the machine.
# With COVEY_HOSTS_BTRFS=2G, the blank hosts of an `up` get a Btrfs of that size for their volumes.
. "$(dirname "${BASH_SOURCE[0]}")/cache.sh"
self=$here/hosts.sh sets=$checkout/build/hosts/sets
name=${COVEY_HOSTS_NAME:-$(digest <<<"$checkout")}
[[ $name =~ ^[a-zA-Z0-9][a-zA-Z0-9_-]*$ ]] || fail "COVEY_HOSTS_NAME='$name' must consist of letters, digits, - and _"
folder=$sets/$name netns=$name-hosts
system=$folder/system
group=$cgroups/$name-hosts
withheld=-sys_time,-sys_module,-sys_rawio,-syslog,-audit_control,-wake_alarm,-mac_admin
boot_timeout_s=180

check_numbers() { for n; do [[ $n =~ ^[1-9][0-9]?$ ]] || fail "'$n' is not a host's number; choose 1 to 99"; done; }
populated() { grep -qs 'populated 1' "$1/cgroup.events"; }

detach() { # CGROUP CMD... It is in its cgroup before this returns, so `down` finds it.
    mkdir -p "$group/$1"
    (echo 0 >"$group/$1/cgroup.procs" && exec setsid -f env --default-signal "${@:2}") </dev/null &>>"$folder/log"
}

make_set() {
    local built
    built=$("$here/system.sh")
    down # what an interrupted start has left
    [[ ! -e /run/netns/$netns ]] || fail "another checkout has a set of hosts named '$name'; choose another COVEY_HOSTS_NAME"
    mkdir -p -m 700 "$folder"
    ln -s "$built" "$system"
    make_network
    start_servers
    touch "$folder/complete"
}

make_network() {
    ip netns add "$netns"
    printf '%s\n' 'link set lo up' 'link add switch address 02:00:00:00:00:64 up type bridge' \
        'address add 192.0.2.100/24 dev switch' | ip -n "$netns" -batch -
    echo 'nameserver 192.0.2.100' >"$folder/resolv.conf"
    printf '%s\n' "IdentityFile \"$system/ssh.key\"" 'IdentitiesOnly yes' 'IdentityAgent none' 'LogLevel ERROR' \
        "UserKnownHostsFile \"$folder/known_hosts\"" 'StrictHostKeyChecking accept-new' >"$folder/ssh_config"
    printf '#!/bin/sh\nexec /usr/bin/ssh -F %q "$@"\n' "$folder/ssh_config" | install -D /dev/stdin "$folder/bin/ssh"
}

start_servers() { # A name server, and a registry with the sample images.
    cat >"$folder/registry.yml" <<END
version: 0.1
log: {level: error, accesslog: {disabled: true}}
storage: {filesystem: {rootdirectory: "$folder/registry"}}
http: {addr: "192.0.2.100:443", tls: {certificate: "$system/registry.crt", key: "$system/registry.key"}}
END
    detach outside "$self" outside dnsmasq --keep-in-foreground --conf-file=/dev/null --pid-file= --log-facility=- \
        --no-resolv --no-hosts --local=/#/ --host-record=registry.test,192.0.2.100 --host-record=blog.one.test,192.0.2.1 \
        --host-record=app.test,shop.test,blog.test,192.0.2.{1,2,3} --server=/other.test/acme.test/192.0.2.100#5300
    detach outside "$self" outside env -i /usr/bin/docker-registry serve "$folder/registry.yml"
    outside curl -q -sf -m 10 -o /dev/null --retry 60 --retry-delay 1 --retry-all-errors --cacert "$system/registry.crt" \
        https://registry.test/v2/ || fail "the registry does not answer: $(tail "$folder/log")"
    outside "$checkout/.venv/bin/python" -c '
from devcluster.images import samples
from devcluster.paths import image_cache
samples.write_all(image_cache())
for name in samples.references:
    samples.push(name, image_cache(), "registry.test", [])'
}

make_disk() { # /var is a real folder: containers cannot write to an overlay on an overlay.
    local disk=$folder/h$1.partial etc=$folder/h$1.partial/upper/etc
    mkdir -p "$disk"/{root,work} "$etc/systemd/network"
    cp -a "$system/root/var" "$disk/"
    echo "h$1" >"$etc/hostname"
    printf '127.0.0.1 localhost\n127.0.1.1 h%s\n' "$1" >"$etc/hosts"
    tr -d - </proc/sys/kernel/random/uuid >"$etc/machine-id"
    printf '%s\n' '[Match]' Name=eth0 '[Network]' "Address=192.0.2.$1/24" {Gateway,DNS}=192.0.2.100 >"$etc/systemd/network/10-eth0.network"
    printf '%s\n' '[Manager]' DefaultEnvironment=COVEY_IMAGE_CHECKS=off | install -D -m 644 /dev/stdin "$etc/systemd/system.conf.d/covey.conf"
    if [[ ${COVEY_HOSTS_BTRFS:-} ]]; then
        truncate -s "$COVEY_HOSTS_BTRFS" "$disk/volumes.btrfs"
        mkfs.btrfs -q "$disk/volumes.btrfs" >/dev/null
        mkdir -m 700 "$disk"/var/lib/covey{,/volumes}
    fi
    mv -T "$disk" "$folder/h$1"
}

# The three stages of a boot, each in more namespaces than the one before.

_power() { # A reboot in a pid namespace ends its first process by SIGHUP (reboot(2)).
    local code=129 boot
    for ((boot = 1; code == 129; boot++)); do
        code=0
        unshare --net --mount --uts --ipc --pid --fork --kill-child "$self" _plug "$1" "$group/h$1/boot$boot" || code=$?
        unplug "$1"
    done
}

_plug() {
    ip link add eth0 address "$(printf 02:00:00:00:00:%02x "$1")" type veth peer name "h$1" netns "$netns"
    ip -n "$netns" link set "h$1" master switch up
    mkdir "$2"
    echo 0 >"$2/cgroup.procs"
    exec unshare --cgroup "$self" _boot "$1"
}

_boot() { # Of the kernel's settings, the host can write only those of its network namespace.
    (($$ == 1)) || fail "use: hosts.sh up $1"
    cd "$folder/h$1"
    mount -t overlay disk -o "lowerdir=$system/root,upperdir=$PWD/upper,workdir=$PWD/work,index=off" root
    mount --bind var root/var
    [[ ! -e volumes.btrfs ]] || mount -o loop,noatime volumes.btrfs root/var/lib/covey/volumes # the host sees no device
    cd root
    mount -t tmpfs -o mode=755,nosuid,nodev,noexec,size=200m tmpfs run
    mount -t tmpfs -o mode=755 tmpfs dev
    mkdir dev/{pts,net,shm}
    cp -a --parents /dev/{null,zero,full,random,urandom,tty,net/tun} .
    mount -t devpts -o newinstance,ptmxmode=666,mode=620,gid=5 devpts dev/pts
    ln -s pts/ptmx dev/ptmx
    mount -t proc proc proc
    mount --bind proc/sys/net proc/sys/net
    mount --rbind proc/sys proc/sys
    mount -o remount,bind,ro proc/sys
    cat /proc/sys/kernel/random/uuid >dev/.boot_id
    mount --bind dev/.boot_id proc/sys/kernel/random/boot_id
    [[ ! -e proc/sysrq-trigger ]] || mount --bind dev/null proc/sysrq-trigger
    mount -t sysfs -o ro sysfs sys
    mount -t cgroup2 cgroup2 sys/fs/cgroup
    pivot_root . mnt
    cd /
    PATH=/usr/sbin:/usr/bin
    umount -l /mnt
    mount --make-rshared /
    exec env -i container=other /usr/bin/setpriv --bounding-set "$withheld" /sbin/init
}

unplug() { ip -n "$netns" link delete "h$1" 2>/dev/null || true; } # it may have gone with the host's namespace

up() {
    local n state
    check_numbers "$@"
    [[ -e $folder/complete && -e /run/netns/$netns ]] || make_set
    for n; do
        ! populated "$group/h$n" || continue
        remove_group "$group/h$n"
        [[ -d $folder/h$n ]] || make_disk "$n"
        detach "h$n/power" "$self" _power "$n"
    done
    SECONDS=0
    for n; do
        until state=$(on "$n" timeout 10 systemctl is-system-running --wait 2>&1 </dev/null) || [[ $state == degraded ]]; do
            populated "$group/h$n" && ((SECONDS < boot_timeout_s)) || fail "h$n does not boot: $state $(tail "$folder/log")"
            sleep 0.5
        done
    done
}

on() ( # systemd makes init.scope, so a process in it has the host's root already, and not the machine's.
    check_numbers "${1:-}"
    for scope in "$group/h$1"/boot*/init.scope; do
        for pid in $(cat "$scope/cgroup.procs" 2>/dev/null); do
            grep -qs '^NSpid:.*[[:space:]]1$' "/proc/$pid/status" || continue
            echo 0 >"$scope/cgroup.procs"
            # A shutdown pauses all processes. As their parent, nsenter would then stop for good, and block the reboot.
            exec nsenter -t "$pid" -F -m -u -i -n -p -C -r -w /usr/bin/env -i PATH=/usr/local/bin:/usr/sbin:/usr/bin HOME=/root \
                LANG=C.UTF-8 DEBIAN_FRONTEND=noninteractive sh -c '"$@"; exit' sh setpriv --bounding-set "$withheld" "${@:2}"
        done
    done
    fail "h$1 is not running"
)

exec_outside() {
    [[ -d $group/outside ]] || fail "there are no hosts; first: hosts.sh up 1"
    echo 0 >"$group/outside/cgroup.procs"
    unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
    PATH=$folder/bin:$checkout/.venv/bin:$PATH exec nsenter "--net=/run/netns/$netns" unshare --mount \
        sh -c 'mount --bind "$0" /etc/resolv.conf && exec "$@"' "$folder/resolv.conf" "$@"
}
outside() (exec_outside "$@")

remove_group() {
    for _ in {1..600}; do
        [[ -d $1 ]] || return 0
        echo 1 >"$1/cgroup.kill"
        find "$1" -depth -type d -delete 2>/dev/null || sleep 0.2
    done
    fail "the processes in $1 do not end"
}

cut() { # All hosts stop at once, and lose their cables before the kernel would close their connections.
    local n
    check_numbers "$@"
    for n; do [[ ! -d $group/h$n ]] || echo 1 >"$group/h$n/cgroup.freeze"; done
    for n; do unplug "$n"; done
    for n; do remove_group "$group/h$n"; done
}

cable() { # The host keeps its carrier, as when a switch further away fails.
    check_numbers "${1:-}"
    case ${2:-} in
        out) ip -n "$netns" link set "h$1" nomaster ;;
        in) ip -n "$netns" link set "h$1" master switch ;;
        *) fail "use: hosts.sh cable $1 out|in" ;;
    esac
}

down() { # All mounts are in the hosts' namespaces, and end with their processes.
    [[ -d $folder ]] || return 0
    rm -f "$folder/complete"
    remove_group "$group"
    [[ ! -e /run/netns/$netns ]] || ip netns delete "$netns"
    rm -rf --one-file-system "$folder"
}

clean() {
    remove_group "$builds"
    for each in "$sets"/*; do [[ ! -d $each ]] || COVEY_HOSTS_NAME=${each##*/} "$self" down; done
}

case ${1:-} in
    up | on | cut | cable | down | clean | _power | _plug | _boot) "$@" ;;
    outside) exec_outside "${@:2}" ;;
    *) sed -n '2,14s/^# \{0,1\}//p' "$self"; exit 2 ;;
esac
