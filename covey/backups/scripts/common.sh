# The beginning of each database's script, which runs in the task: sh -c SCRIPT covey ACTION READY_SECONDS PATH
#
# ACTION is a function of the script. `dump` prints a dump, `load` reads one, and `clean` removes what these have left
# if they were killed. The shell may be dash or busybox. Passwords go into variables and pipes, never into arguments.
#
# `load` exits with 0 if it has read all its input, also after errors, which the agent finds on standard error.
# There, `dump` may also write `covey-covers: PATH` for files that need no backup beside the dump.
# COVEY_MOUNTS has the task's mount points, and COVEY_RESTORED those that this restore has written, one a line.
# COVEY_SERVICE is the name of its service. COVEY_CHOSEN says that nobody has asked for the dump: after any warning, the
# files are saved instead.
set -eu
action=$1 ready_s=$2 path=$3
export LC_ALL=C LANGUAGE=C

# Exit codes; covey/backups/databases.py has their messages.
NO_PROGRAM=90 NOT_READY=91 NO_LOGIN=92 NO_PASSWORD_FILE=93 NO_DIRECTORY=94 NO_FILE=95 DAMAGED=96 NOT_LOADABLE=97
IS_LINK=98

# fail CODE [WHAT A PROGRAM SAID]
fail() {
    [ -z "${2:-}" ] || printf '%s\n' "$2" >&2
    exit "$1"
}

warn() {
    printf 'covey-warning: %s\n' "$1" >&2
}

is_chosen() {
    [ -n "${COVEY_CHOSEN:-}" ]
}

# warn_of TEXT NAMES: warns if there are any names, which come one a line.
warn_of() {
    [ -n "$2" ] || return 0
    warn "$1: $(printf '%s\n' "$2" | { comma= && while IFS= read -r each; do
        printf %s "$comma$each"
        comma=', '
    done; })"
}

# has_line LINES LINE
has_line() {
    newline='
'
    case $newline$1$newline in *"$newline$2$newline"*) return 0 ;; esac
    return 1
}

# Prints the mount point that a directory is in; nothing if it is among the container's own files.
mount_of() {
    above=$(cd "$1" && pwd -P)
    until [ -z "$above" ] || has_line "$COVEY_MOUNTS" "$above"; do
        above=${above%/*}
    done
    printf %s "$above"
}

# Prints the first of these programs that the image has.
program() {
    for name; do
        ! command -v "$name" || return 0
    done
    fail $NO_PROGRAM "$1: not found"
}

# Prints the first of these variables that is set, itself or as NAME_FILE.
variable() {
    for name; do
        eval "value=\${$name:-} file=\${${name}_FILE:-}"
        if [ -z "$value" ] && [ -n "$file" ]; then
            value=$(cat <"$file") || fail $NO_PASSWORD_FILE
        fi
        [ -z "$value" ] || break
    done
    printf %s "$value"
}

# within SECONDS COMMAND...: repeats a command until it succeeds. Fails if it does not in time.
within() {
    deadline=$(($(date +%s) + $1))
    shift
    until "$@"; do
        [ "$(date +%s)" -lt $deadline ] || return 1
        sleep 0.3 2>/dev/null || sleep 1
    done
}

# Whether the task's first process is one of these programs, and so its entry point has ended.
is_first_process() {
    for name; do
        [ "$(cat /proc/1/comm 2>/dev/null)" != "$name" ] || return 0
    done
    return 1
}

# Creates the first of these directories that can be created, and goes there.
enter_new() {
    for directory; do
        if said=$(mkdir -m 700 "$directory" 2>&1); then
            cd "$directory"
            return
        fi
    done
    fail $NO_DIRECTORY "$said"
}
