#!/usr/bin/env bash
# Prints the address of this machine's Debian mirror in a form that debootstrap takes, or nothing if apt knows none.
set -euo pipefail

apt-get indextargets --format '$(REPO_URI)' 'Identifier: Packages' 'Label: Debian' | while read -r address; do
    case $address in
        mirror+file:*) address=${address#*:} && cat "${address%/}" ;; # a list of mirrors, as on Debian's cloud images
        *) echo "$address" ;;
    esac
done | awk '!found && $1 ~ /^(https?|ftp|file):/ { print $1; found = 1 }'
