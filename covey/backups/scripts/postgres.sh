# A dump is what `pg_dumpall --clean` writes, but that it drops no roles, and drops databases by force. pg_dumpall's own
# statements fail while a health check or a pool is connected.
END_OF_ROLES='-- PostgreSQL database cluster dump complete'

sql() {
    psql -XqAtw -v ON_ERROR_STOP=1 "$@"
}

# The server's own file knows its port and socket, wherever they were set.
find_server() {
    { read -r _ && read -r _ && read -r _ && read -r port && read -r sockets; } 2>/dev/null \
        <"${PGDATA:-/var/lib/postgresql/data}/postmaster.pid" || return 0
    export PGPORT="$port" PGHOST="${sockets:-127.0.0.1}"
}

# The temporary server of the first start has no addresses, by an argument.
is_ready() {
    find_server
    is_first_process postgres postmaster && is_last=true || is_last=false
    said=$(pg_isready 2>&1) || { refusals=0; return 1; }
    for PGDATABASE in postgres "${database:-template1}"; do
        if said=$(sql -c "SELECT $is_last OR setting <> '' OR source <> 'command line' FROM pg_settings
                          WHERE name = 'listen_addresses'" 2>&1); then
            case $said in t | *[[:space:]]t) return 0 ;; esac
            said='the temporary server of the first start still runs' refusals=0
            return 1
        fi
    done
    refusals=$((refusals + 1)) # one may come from a server that is just stopping
    [ $refusals -lt 5 ] || fail $NO_LOGIN "$said"
    return 1
}

connect() {
    for each in psql pg_isready pg_dump pg_dumpall; do
        program $each >/dev/null
    done
    # Only the task's own server is meant. In a staging copy, PGHOST may still name the original.
    case ${PGHOST:-} in /*) ;; *) unset PGHOST ;; esac
    unset PGHOSTADDR PGSERVICE PGCLIENTENCODING PGTARGETSESSIONATTRS
    user=$(variable POSTGRES_USER)
    database=$(variable POSTGRES_DB POSTGRES_USER)
    password=$(variable POSTGRES_PASSWORD PGPASSWORD)
    export PGUSER="${user:-postgres}" PGPASSWORD="$password" PGDATABASE=postgres PGCONNECT_TIMEOUT=10
    export PGOPTIONS='-c lc_messages=C -c client_min_messages=warning -c default_transaction_read_only=off
        -c statement_timeout=0 -c lock_timeout=0'
    refusals=0
    within "$ready_s" is_ready || fail $NOT_READY "$said"
}

dump() {
    connect
    first_user=$(sql -c 'SELECT quote_ident(rolname) FROM pg_roles WHERE oid = 10')
    roles=$(pg_dumpall -w --globals-only)
    # From version 16 on, only the first user may be named as a grantor without more ado, and it may have another name
    # in the server that loads the dump. It is also the default.
    printf '%s\n' "$roles" | while IFS= read -r line; do
        case $line in "GRANT "*" GRANTED BY $first_user;") line="${line% GRANTED BY *};" ;; esac
        printf '%s\n' "$line"
    done
    # template1 is first, so that each database is dropped from a connection to another one. -2 marks a half-dropped one.
    ids=$(sql -c "SELECT oid FROM pg_database WHERE datallowconn AND datconnlimit <> -2 AND datname <> 'template0'
                  ORDER BY datname <> 'template1', datname")
    for id in $ids; do
        name=$(sql -c "SELECT datname FROM pg_database WHERE oid = $id")
        [ -n "$name" ] || continue
        sql -c "SELECT format(E'SET client_encoding = %L;\n', current_setting('client_encoding'))
            || format(E'UPDATE pg_catalog.pg_database SET datistemplate = false WHERE datname = %L;\n', datname)
            || format('DROP DATABASE IF EXISTS %I', datname)
            || CASE WHEN current_setting('server_version_num')::int < 130000 THEN ';' ELSE ' WITH (FORCE);' END
            FROM pg_database WHERE oid = $id"
        PGDATABASE=$name pg_dump -w --create --lock-wait-timeout="${ready_s}000"
    done
    echo '-- End of the databases'
}

# Passes on the roles, but for a change that would lock the task's own user out.
pass_roles() {
    while IFS= read -r line; do
        case $line in
            "ALTER ROLE $own WITH SUPERUSER "*" LOGIN "*) ! $needs_password || continue ;;
            "ALTER ROLE $own WITH "*) continue ;;
        esac
        printf '%s\n' "$line"
        [ "$line" != "$END_OF_ROLES" ] || break
    done
}

load() {
    connect
    own=$(sql -c 'SELECT quote_ident(current_user)')
    (PGPASSWORD='' PGPASSFILE=/nonexistent sql -c '') 2>/dev/null && needs_password=false || needs_password=true
    # Roles may exist, so the agent judges the errors of that part. Terse errors quote no statement with a password.
    { pass_roles; printf '%s\n' '\set ON_ERROR_STOP on'; cat; } | psql -Xqw -v VERBOSITY=terse >/dev/null
}
