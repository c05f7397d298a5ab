# What package.sh and wheels.sh share: a Debian 13 with Python, in $cache/builder. They read cache.sh first.

make_builder() { new_system "$1" python3-venv ca-certificates; }

copy_builder() { # FOLDER. There, pip reaches and trusts what this machine does.
    local file
    cp -a "$cache/builder" "$1"
    for file in /etc/{resolv.conf,hosts,ssl/certs/ca-certificates.crt}; do
        cp -L --remove-destination "$file" "$1$file"
    done
}

cached builder make_builder
