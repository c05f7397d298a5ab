#!/usr/bin/env bash
# A virtual Debian with systemd, and with what a host's kernel has: WireGuard, AppArmor, cgroup v2, NFS. It uses KVM, or is
# emulated without that, about ten times slower. It has no way out: all it needs is on its disk. For `make vm`.
#
#   vm.sh build      make the disk (as root), unless there is one with the same packages
#   vm.sh up         boot it as it was made, and wait until it has booted (as root). It has this checkout in /opt/covey,
#                    and its Debian package in /root/dist, which is not installed
#   vm.sh run CMD    run a line of shell in it, as root in /opt/covey; prints its output, returns its exit code
#   vm.sh down       end it, and forget what it wrote; the disk stays until `make clean`
#
# VM_CPUS and VM_MEMORY (MiB) are its size. VM_BOOT_S is how long it may take to boot.
set -euo pipefail
unset ARCH # build.sh would take it
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
checkout=$(realpath "$here/../..")
folder=$checkout/build/vm
root=$folder/root # the files of the disk; they stay, so that packages are built here and not under emulation
# With several processors, a kernel that patches its own code can panic under the QEMU of Debian 12 ("Oops: int3").
memory_mib=${VM_MEMORY:-3072} cpus=${VM_CPUS:-1} boot_s=${VM_BOOT_S:-900}
release=trixie disk_size=8G
inside=/opt/covey # where the docs put Covey on a host
tools=(debootstrap qemu-system-x86 e2fsprogs)
packages=(linux-image-amd64 systemd-sysv dbus udev kmod python3 python3-venv git ca-certificates
    apparmor crun docker.io firewalld haproxy iptables nfs-kernel-server openssh-server rsyslog runc ufw)

fail() { printf 'vm.sh: %s\n' "$*" >&2; exit 1; }
running() { [[ $(ps -o stat=,comm= -p "$(cat "$folder/host.pid" 2>/dev/null)" 2>/dev/null) == [^Z]*qemu-system* ]]; }
digest() { (cd "$checkout" && cat tests/vm/vm.sh deploy/*.sh requirements.lock pyproject.toml) | sha256sum; }
files() { # An archive of the checkout as it is now, without what git ignores or what was deleted
    git -C "$checkout" ls-files -z --cached --others --exclude-standard |
        tar -C "$checkout" --null -T - --ignore-failed-read -c 2>/dev/null
}

# Mounts and processes are in namespaces, and end with the command, however that ends.
in_root() { unshare --mount --pid --fork --kill-child --mount-proc="$root/proc" chroot "$root" "$@"; }

lend_network() { # pip may need what this machine trusts
    mkdir -p "$root/etc/ssl/certs"
    cp -L /etc/resolv.conf "$root/etc/"
    cp -L /etc/ssl/certs/ca-certificates.crt "$root/etc/ssl/certs/"
}

build() {
    [[ ! -s $folder/disk || $(cat "$folder/digest" 2>/dev/null) != "$(digest)" ]] || return 0
    ((EUID == 0)) || fail "build needs root: it installs packages into a folder"
    down
    export DEBIAN_FRONTEND=noninteractive
    dpkg -s "${tools[@]}" >/dev/null 2>&1 || apt-get install -qy --no-install-recommends "${tools[@]}"
    mirror=$("$checkout/deploy/deb/mirror.sh")
    [[ $mirror ]] || fail "apt has no list of a Debian mirror; first: apt-get update"
    mkdir -p "$folder"
    rm -rf --one-file-system "$folder"/{digest,disk,root}
    unshare --mount debootstrap --variant=minbase "$release" "$root" "$mirror"
    lend_network
    in_root apt-get install -qy --no-install-recommends "${packages[@]}"
    install_clone
    agent
    rm -rf "$root"/{var/cache/apt/archives,root/.cache,var/lib/apt/lists/*,etc/resolv.conf}
    echo vm >"$root/etc/hostname"
    echo '127.0.0.1 localhost vm' >"$root/etc/hosts"
    printf '%s\n' '[Manager]' DefaultEnvironment=COVEY_IMAGE_CHECKS=off |
        install -D -m 644 /dev/stdin "$root/etc/systemd/system.conf.d/covey.conf"
    in_root systemctl disable docker.socket docker containerd firewalld nfs-server rsyslog ufw # tests start them
    cp "$root"/boot/vmlinuz-* "$folder/kernel"
    cp "$root"/boot/initrd.img-* "$folder/initrd"
    mke2fs -q -t ext4 -d "$root" "$folder/disk" "$disk_size"
    digest >"$folder/digest"
}

install_clone() { # With the programs that Covey and `covey dev` need, and the tools of the tests.
    mkdir -p "$root$inside"
    files | tar -C "$root$inside" --no-same-owner -x
    ln -s /bin/false "$root/usr/local/bin/chromium" # counts as installed: no test here needs a browser
    in_root "$inside/deploy/install.sh" --dev
    in_root apt-get satisfy -qy --no-install-recommends "$("$checkout/deploy/install.sh" --control | sed -n 's/^Depends: //p')"
    lend_network # again: the package ca-certificates has written its own list
    in_root env -u PIP_FIND_LINKS "$inside/deploy/setup.sh" --python
    in_root update-ca-certificates
    in_root "$inside/.venv/bin/python" -m compileall -q "$inside" # the VM would take minutes
}

build_package() {
    lend_network
    rm -rf "$root/srv/build" && mkdir -p "$root/srv/build/checkout"
    tar -C "$root/srv/build/checkout" --no-same-owner -xf "$folder/checkout.tar"
    in_root env -u PIP_FIND_LINKS /srv/build/checkout/deploy/deb/build.sh /srv/build/dist
    tar -C "$root/srv/build" -cf "$folder/packages.tar" dist
}

agent() { # In the VM: takes lines "TOKEN BASE64"; answers "TOKEN begin", what the command prints, "TOKEN CODE".
    cat >"$root/usr/local/sbin/vm-agent" <<'END'
#!/bin/bash
# QEMU drops its caches at each switch between processes. With fewer switches, those that run together take half the time.
echo 100000000 >/sys/kernel/debug/sched/base_slice_ns
echo 100 | tee /sys/module/rcutree/parameters/jiffies_till_{first,next}_fqs
echo 1 >/sys/kernel/rcu_expedited # or those would slow down mounts and namespaces
exec <>/dev/virtio-ports/vm >&0 2>&1
while sleep 0.1; do # a read ends at once while nobody is connected
    while read -r token command; do
        echo "$token begin"
        bash -c "$(base64 -d <<<"$command")" </dev/null
        printf '\n%s %d\n' "$token" $?
    done
done
END
    chmod 755 "$root/usr/local/sbin/vm-agent"
    printf '%s\n' '[Service]' ExecStart=/usr/local/sbin/vm-agent Restart=always Environment=HOME=/root \
        WorkingDirectory=$inside '[Install]' WantedBy=multi-user.target >"$root/etc/systemd/system/vm-agent.service"
    in_root systemctl enable vm-agent
}

up() {
    ! running || fail "it runs already; first: vm.sh down"
    [[ -s $folder/disk ]] || fail "there is no disk; first: vm.sh build"
    words="quiet systemd.show_status=no mitigations=off init_on_alloc=0" # each saves time
    words+=" norandmaps" # at the same addresses, QEMU need not translate a program again: it starts in half the time
    words+=" net.ifnames=0"
    files >"$folder/checkout.tar"
    build_package
    accelerators=(-accel tcg,thread=multi)
    # Some virtual machines have /dev/kvm without the processor's support, and a guest never boots there.
    if [[ -w /dev/kvm ]] && grep -qwE 'vmx|svm' /proc/cpuinfo; then
        accelerators=(-accel kvm "${accelerators[@]}") # QEMU takes the first that works, and says if KVM does not
        printf 'vm.sh: the host uses KVM\n'
    else
        printf 'vm.sh: the host is emulated, as this machine has no KVM for amd64\n'
    fi
    cd "$folder" # a socket's path may have 107 bytes
    # On later processors the kernel copies memory with an instruction that QEMU emulates byte by byte.
    TMPDIR=$folder qemu-system-x86_64 -snapshot -machine q35 "${accelerators[@]}" -cpu Westmere -smp "$cpus" -m "$memory_mib" \
        -netdev "stream,id=cable,server=on,addr.type=unix,addr.path=cable" \
        -device "virtio-net-pci,netdev=cable,romfile=,mac=52:54:00:00:00:01" \
        -display none -daemonize -pidfile "host.pid" -serial "file:host.log" -kernel kernel -initrd initrd \
        -append "root=/dev/vda rw console=ttyS0 $words systemd.default_timeout_start_sec=$boot_s" \
        -drive file=disk,format=raw,if=virtio,cache=unsafe \
        -drive file=checkout.tar,format=raw,if=virtio,read-only=on \
        -drive file=packages.tar,format=raw,if=virtio,read-only=on \
        -device virtio-rng-pci -device virtio-serial \
        -chardev "socket,id=vm,path=host.socket,server=on,wait=off" -device virtserialport,chardev=vm,name=vm
    timeout "$boot_s" "$here/vm.sh" run 'systemctl is-system-running --wait || true' ||
        fail "it has not booted in $boot_s s; see $folder/host.log"
    run 'tar -xf /dev/vdc -C /root && tar -xf /dev/vdb --no-same-owner && comm -23 \
        <(find . \( -name .venv -o -name __pycache__ \) -prune -o -type f -printf "%P\n" | sort) \
        <(tar -tf /dev/vdb | sort) | xargs -rd "\n" rm'
}

run() {
    running || fail "it does not run; first: vm.sh up"
    cd "$folder"
    flock "host.lock" python3 -c '
import base64, os, socket, sys
vm, token = socket.socket(socket.AF_UNIX), os.urandom(8).hex().encode()
vm.connect(sys.argv[2])
vm.sendall(token + b" " + base64.b64encode(sys.argv[1].encode()) + b"\n")
lines, end = vm.makefile("rb"), b""
while (line := next(lines, b"")) != token + b" begin\n":  # before it: what an interrupted call left
    line or sys.exit("vm.sh: the VM has ended")
for line in lines:
    if line.startswith(token):
        sys.exit(int(line.split()[1]))
    sys.stdout.buffer.write(end + line[:-1])
    sys.stdout.buffer.flush()
    end = b"\n"
sys.exit("vm.sh: the VM has ended")' "$*" "host.socket"
}

down() {
    running || return 0
    kill "$(<"$folder/host.pid")"
    for ((second = 0; second < 60; second++)); do running || return 0; sleep 1; done
    fail "it does not end: process $(<"$folder/host.pid")"
}

case "${1:-}" in
    build | up | run | down) "$@" ;;
    *) sed -n '2,11s/^# \{0,1\}//p' "$0"; exit 2 ;;
esac
