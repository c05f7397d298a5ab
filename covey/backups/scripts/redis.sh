# A dump is an RDB file. Redis reads one only when it starts, and then prefers its append-only file. So a second server
# reads the dump, and the task's server is its replica until it has all keys.
#
# COVEY_REQUIREPASS, COVEY_PORT and COVEY_USER are the server's arguments, which /proc no longer shows once it runs.

client() {
    "$cli" -h 127.0.0.1 -p "${COVEY_PORT:-6379}" ${user:+--user "$user"} "$@"
}

# The exit code of redis-cli says nothing about the answer.
ask() {
    client --raw "$@" 2>&1 | tr -d '\r'
}

must() {
    said=$(ask "$@")
    case $said in OK*) ;; *) fail 1 "$1: $said" ;; esac
}

setting() {
    ask config get "$1" | sed -n 2p
}

use_password() {
    unset REDISCLI_AUTH VALKEYCLI_AUTH
    [ -z "$1" ] || export REDISCLI_AUTH="$1" VALKEYCLI_AUTH="$1"
}

is_ready() {
    for user in '' ${named_user:+"$named_user"}; do
        for password in '' "$from_cli" "$from_image" "${COVEY_REQUIREPASS:-}"; do
            use_password "$password"
            said=$(ask ping)
            case $said in
                PONG) return 0 ;;
                *NOAUTH* | *WRONGPASS* | *NOPERM*) ;;
                *) return 1 ;;
            esac
        done
    done
    fail $NO_LOGIN "$said"
}

connect() {
    cli=$(program redis-cli valkey-cli)
    named_user=$(variable REDIS_USERNAME VALKEY_USERNAME)
    from_cli=$(variable REDISCLI_AUTH VALKEYCLI_AUTH)
    from_image=$(variable REDIS_PASSWORD VALKEY_PASSWORD)
    within "$ready_s" is_ready || fail $NOT_READY "$said"
}

# Prints the users that only the server's memory has.
unsaved_users() (
    cd "$data" || return 0
    file=$(setting aclfile)
    [ -n "$file" ] || file=$(ask info server | sed -n 's/^config_file://p')
    ask acl list | while read -r word name _; do
        [ "$word" != user ] || [ "$name" = default ] || grep -qswF "user $name" "$file" || printf '%s\n' "$name"
    done
)

dump() {
    connect
    data=$(setting dir)
    if [ -z "$data" ] || [ "$(setting cluster-enabled)" = yes ]; then
        warn 'this dump can only be restored into a server that allows CONFIG and is not in cluster mode'
    elif [ -z "${COVEY_USER:-}" ]; then
        warn_of 'users that are in no file are not saved (set aclfile, and run ACL SAVE)' "$(unsaved_users)"
    fi
    ! is_chosen || ask info replication | grep -qx role:master || warn 'the server is a replica, which can load no dump'
    client --rdb - </dev/null
}

ask_second() {
    (use_password "$secret" && "$cli" -s socket --raw "$@" 2>&1)
}

second_is_ready() {
    kill -0 "$second" 2>/dev/null || fail 1 "$(tail -n 4 log)"
    [ "$(ask_second ping)" = PONG ]
}

# It gets a password, as a task in the host's network shares its addresses with others.
start_second() {
    secret=$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n')
    port=16379
    while grep -qs ":$(printf %04X $port) " /proc/net/tcp /proc/net/tcp6; do
        port=$((port + 1))
    done
    {
        printf '%s\n' "port $port" 'bind 127.0.0.1' 'unixsocket socket' "requirepass $secret" 'save ""' \
            "databases $(setting databases)" 'repl-diskless-sync yes' 'repl-diskless-sync-delay 0'
        ask module list | sed -n '/^path$/{n;s/^\/.*/loadmodule "&"/p;}'
    } | "$server" - >log 2>&1 &
    second=$!
    within "$transfer_s" second_is_ready || fail $NOT_READY "$(tail -n 4 log)"
}

has_all_keys() {
    second_is_ready && ask info replication | grep -qx master_link_status:up
}

# A replica rewrites its append-only file in the background, and until then a restart would find the old one.
is_on_disk() {
    said=$(ask info persistence | grep -E '^aof_(enabled|rewrite_in_progress|rewrite_scheduled|last_bgrewrite_status):')
    case $said in
        *aof_enabled:0*) said=$(ask save) && [ "$said" = OK ] ;;
        *in_progress:0*scheduled:0*status:ok*) ;;
        *) return 1 ;;
    esac
}

undo() {
    for each in "$data/.covey-load" /tmp/.covey-load; do
        if [ -e "$each/replicating" ]; then
            ask replicaof no one >/dev/null
            printf %s "${master_password:-}" | ask -x config set masterauth >/dev/null
        fi
        [ ! -d "$each" ] || rm -rf "$each"
    done
}

clean() {
    connect
    data=$(setting dir)
    undo
}

# The script may have logged in as the default user, while applications name another one.
warn_of_login() (
    [ -n "$named_user" ] && [ -n "$from_image" ] || return 0
    user=$named_user
    use_password "$from_image"
    case $(ask ping) in *WRONGPASS*)
        warn "the password in REDIS_PASSWORD does not log in as $user, so applications that use it fail; a restored ACL file \
has the passwords of the backup. To set it again, run ACL SETUSER $user on resetpass >PASSWORD and ACL SAVE in: \
covey exec -it $COVEY_SERVICE ${cli##*/}" ;;
    esac
)

load() {
    server=$(program redis-server valkey-server)
    clean
    [ -n "$data" ] || fail $NOT_LOADABLE "$(ask config get dir)"
    ask info replication | grep -qx role:master || fail $NOT_LOADABLE 'the server is a replica'
    master_password=$(setting masterauth)
    second=
    trap 'undo; [ -z "$second" ] || { kill -9 "$second"; wait "$second"; } 2>/dev/null || :' EXIT
    enter_new "$data/.covey-load" /tmp/.covey-load
    cat >dump.rdb
    transfer_s=$((ready_s + $(wc -c <dump.rdb) / 1000000))
    start_second
    : >replicating
    printf %s "$secret" | must -x config set masterauth
    must replicaof 127.0.0.1 "$port"
    within "$transfer_s" has_all_keys || fail 1 "the keys have not arrived in $transfer_s s: $(tail -n 2 log)"
    must replicaof no one
    within "$transfer_s" is_on_disk || fail 1 "the keys are not on the disk after $transfer_s s: $said"
    warn_of_login
}
