#!/usr/bin/env bash
# Builds the system that test hosts boot, unless it is cached, and prints its folder. It has neither Python nor Covey.
. "$(dirname "${BASH_SOURCE[0]}")/cache.sh"

installed=(systemd-sysv systemd-resolved libpam-systemd dbus udev openssh-server sudo iproute2 procps curl ca-certificates
    apt-utils linux-sysctl-defaults)
# The hosts reach no mirror. Their apt offers these packages, Covey's dependencies, and all that those recommend.
offered=(python3.13 python3-venv pipx git crun ufw needrestart bash-completion fish zsh buildah docker-cli)
dependencies=$("$checkout/deploy/install.sh" --control | sed -En 's/^(Depends|Recommends): //p' | tr ',|' ' ')

make_system() {
    root=$1/root
    new_system "$root" "${installed[@]}"
    offer_packages
    make_keys "$1"
    configure
}

offer_packages() {
    cp -L --remove-destination /etc/resolv.conf "$root/etc/" # systemd-resolved has replaced it
    in_root "$root" apt-get -qy --download-only install "${offered[@]}" $dependencies
    mkdir "$root/srv/debs"
    mv "$root"/var/cache/apt/archives/*.deb "$root/srv/debs/"
    echo 'deb [trusted=yes] file:/srv/debs ./' >"$root/etc/apt/sources.list"
    in_root "$root" sh -c 'cd /srv/debs && apt-ftparchive packages . >Packages && apt-get -qq update'
}

make_keys() { # For ssh to the hosts, and for the registry that they trust.
    in_root "$root" ssh-keygen -q -t ed25519 -N '' -f /ssh.key
    mv "$root/ssh.key.pub" "$root/etc/ssh/test_keys"
    echo 'AuthorizedKeysFile /etc/ssh/test_keys' >"$root/etc/ssh/sshd_config.d/test.conf"
    in_root "$root" openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 3650 -subj /CN=registry.test \
        -addext subjectAltName=DNS:registry.test -keyout /registry.key -out /registry.crt
    cp "$root/registry.crt" "$root/usr/local/share/ca-certificates/"
    in_root "$root" update-ca-certificates
    mv "$root"/{ssh.key,registry.key,registry.crt} "$1/"
}

configure() {
    in_root "$root" useradd -m -s /bin/bash admin
    echo 'admin ALL=(ALL) NOPASSWD:ALL' >"$root/etc/sudoers.d/admin"
    printf '[Resolve]\nFallbackDNS=\nLLMNR=no\nMulticastDNS=no\n' >"$root/etc/systemd/resolved.conf"
    ln -sf ../run/systemd/resolve/stub-resolv.conf "$root/etc/resolv.conf"
    in_root "$root" systemctl enable systemd-networkd
    # These would act on the machine's kernel or devices, or start by a timer during a test.
    in_root "$root" systemctl mask systemd-{binfmt,udev-trigger,modules-load,remount-fs,pstore}.service \
        systemd-journald-audit.socket proc-sys-fs-binfmt_misc.{auto,}mount sys-kernel-{config,debug,tracing}.mount \
        dev-hugepages.mount sys-fs-fuse-connections.mount {console-getty,getty@,modprobe@}.service \
        {apt-daily,apt-daily-upgrade,fstrim}.timer
    for unit in systemd-udevd{.service,-kernel.socket,-control.socket}; do # udev must handle new links, though /sys is read-only
        mkdir -p "$root/etc/systemd/system/$unit.d"
        printf '[Unit]\nConditionPathIsReadWrite=\n' >"$root/etc/systemd/system/$unit.d/run.conf"
    done
    rm -f "$root/var/lib/dbus/machine-id"
}

name=system-$(cat "$here"/{cache,system}.sh - <<<"$dependencies" | digest)
cached "$name" make_system
echo "$cache/$name"
