# A dump is what `pg_dumpall --clean` writes, but that it drops no roles, and drops databases by force. pg_dumpall's own
# statements fail while a health check or a pool is connected.
#
# `load` runs once for the roles and tablespaces, and then for each database, with its name as PATH (dump_readers.py).
# With COVEY_KEEP_PASSWORDS, the roles that could log in before get their passwords back.

# The server's own directory in each tablespace.
VERSION_DIRECTORY="SELECT format('PG_%s_%s', current_setting('server_version_num')::int / 10000, catalog_version_no)
    FROM pg_control_system()"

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
    for PGDATABASE in postgres "${database:-postgres}" template1; do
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
        -c statement_timeout=0 -c lock_timeout=0 -c role=none'
    refusals=0
    within "$ready_s" is_ready || fail $NOT_READY "$said"
}

# warn_of_rows TEXT QUERY
warn_of_rows() {
    if found=$(sql -c "$2"); then warn_of "$1" "$found"; else warn "$1; the check for them failed"; fi
}

# Prints the files that a restore empties with the database, and that PostgreSQL has not made.
other_files() {
    data=$(sql -c 'SHOW data_directory')
    spaces=$(sql -c "SELECT pg_tablespace_location(oid) || '/' FROM pg_tablespace")
    set -- "$data"/*
    ! has_line "$COVEY_MOUNTS" /var/lib/postgresql || set -- "$@" /var/lib/postgresql/*
    for each; do
        case ${each##*/} in
            base | global | log | lost+found | current_logfiles | PG_VERSION | pg_* | postmaster.* | postgresql.*) continue ;;
        esac
        case "$data/ ${POSTGRES_INITDB_WALDIR:-}/ $spaces" in *"$each/"*) continue ;; esac
        [ -L "$each" ] || has_line "$COVEY_MOUNTS" "$each" || [ -z "$(ls -A "$each" 2>/dev/null)" ] || printf '%s\n' "$each"
    done
}

# The time of a file cannot tell an early edit from the first start, so its content is also compared with initdb's.
warn_of_configuration() {
    warn_of_rows 'edited configuration files are not saved (mount them as configs, unless an init script edits them)' "
        SELECT setting FROM pg_settings file WHERE CASE WHEN name IN ('config_file', 'hba_file', 'ident_file')
            AND strpos(setting, current_setting('data_directory') || '/') = 1
        THEN (pg_stat_file(setting, true)).modification
            > least(pg_postmaster_start_time(), (pg_stat_file('PG_VERSION')).modification + '10 min')
        OR CASE name WHEN 'config_file' THEN (
            SELECT count(*) > count(DISTINCT name) OR bool_or(name || '=' || setting !~* ('^(lc_.*|(log_)?timezone=.*'
                || '|(listen_addresses|datestyle|default_text_search_config|dynamic_shared_memory_type)=.*'
                || '|autovacuum_worker_slots=16|max_connections=100|shared_buffers=128MB|password_encryption=md5'
                || '|log_file_mode=0640|m(in|ax)_wal_size=.*)\$') OR CASE WHEN name ~ '^m(in|ax)_wal_size'
                THEN pg_size_bytes(setting) / pg_size_bytes(current_setting('wal_segment_size')) NOT IN (5, 64) END)
            FROM pg_file_settings WHERE sourcefile = file.setting
        ) WHEN 'hba_file' THEN (
            SELECT count(*) NOT IN (6, 7) OR bool_or(type NOT IN ('local', 'host') OR user_name <> '{all}'
                OR database NOT IN ('{all}', '{replication}') OR address NOT IN ('127.0.0.1', '::1', 'all'))
            FROM pg_hba_file_rules
        ) ELSE pg_read_file(setting, 0, 1000000, true) ~ '(?n)^ *[^#[:space:]]' END END ORDER BY 1"
}

warn_of_server() {
    warn_of_rows 'databases that refuse connections are not saved (see ALTER DATABASE ... ALLOW_CONNECTIONS)' \
        "SELECT datname FROM pg_database WHERE NOT datallowconn AND datname <> 'template0' ORDER BY 1"
    warn_of_rows 'replication slots are not saved' 'SELECT slot_name FROM pg_replication_slots WHERE NOT temporary ORDER BY 1'
    warn_of_rows 'subscriptions are restored disabled, and without their position' 'SELECT subname FROM pg_subscription ORDER BY 1'
    warn_of_rows 'prepared transactions are not saved until they are committed' 'SELECT gid FROM pg_prepared_xacts ORDER BY 1'
    warn_of_configuration
    warn_of "other files beside the database's are not saved (move them to another volume)" "$(other_files)"
}

# What those who name the dump accept, as the manual says it.
warn_of_choice() {
    [ "$(sql -c 'SELECT pg_is_in_recovery()')" = f ] || warn 'the server is a standby, which can load no dump'
    [ -n "$(variable POSTGRES_PASSWORD)" ] || [ "${POSTGRES_HOST_AUTH_METHOD:-}" = trust ] ||
        warn 'without POSTGRES_PASSWORD, the server may not start on an empty volume to load the dump'
    warn_of_rows 'the settings of ALTER SYSTEM are not restored' \
        "SELECT name FROM pg_file_settings WHERE sourcefile LIKE '%/postgresql.auto.conf' ORDER BY 1"
}

# pg_dump skips system schemas, and expects that an extension fills its tables itself unless it has registered them.
warn_of_database() (
    export PGDATABASE="$1" PGOPTIONS="$PGOPTIONS -c search_path=pg_catalog -c lock_timeout=${ready_s}s"
    warn_of_rows "database $1: objects in system schemas are not saved" "SELECT name FROM (
            SELECT oid, relname, relnamespace FROM pg_class WHERE relkind IN ('r', 'p', 'v', 'm')
            UNION ALL SELECT oid, proname, pronamespace FROM pg_proc
            UNION ALL SELECT oid, cfgname, cfgnamespace FROM pg_ts_config
        ) made (id, name, space) WHERE id >= 16384 AND space::regnamespace::text IN ('pg_catalog', 'information_schema')
        AND id NOT IN (SELECT objid FROM pg_depend WHERE deptype = 'e') ORDER BY 1"
    warn_of_rows "database $1: rows added to tables of extensions are not saved" "SELECT c.oid::regclass::text
        FROM pg_extension e JOIN pg_depend d ON refobjid = e.oid AND deptype = 'e' AND classid = 'pg_class'::regclass
        JOIN pg_class c ON c.oid = objid
        WHERE CASE WHEN relkind = 'r' AND c.oid <> ALL (coalesce(extconfig, '{}')) THEN query_to_xml(format(
            'SELECT 1 FROM ONLY %s WHERE xmin::text NOT IN (%L, %L) LIMIT 1', c.oid::regclass, e.xmin, d.xmin
        ), false, true, '')::text <> '' END ORDER BY 1"
)

# pg_dumpall lacks both kinds. Those of ALTER SYSTEM are comments: they could point a copy at the original's archive.
dump_settings() {
    sql -c "SELECT format('-- Set by ALTER SYSTEM: %s = %L', name, translate(setting, E'\r\n', '  '))
        FROM pg_file_settings WHERE sourcefile LIKE '%/postgresql.auto.conf' AND name IS NOT NULL ORDER BY seqno"
    sql -c "SELECT format('BEGIN; SELECT set_config(%L, %L, true); ALTER ROLE ALL SET %1\$I FROM CURRENT; COMMIT;',
            split_part(setting, '=', 1), substr(setting, strpos(setting, '=') + 1))
        FROM pg_db_role_setting, unnest(setconfig) setting WHERE setdatabase = 0 AND setrole = 0"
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
    dump_settings
    warn_of_server
    ! is_chosen || warn_of_choice
    sql -c "SELECT format('covey-covers: %s/%s', pg_tablespace_location(oid), ($VERSION_DIRECTORY))
        FROM pg_tablespace WHERE pg_tablespace_location(oid) LIKE '/%'" >&2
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
        warn_of_database "$name"
    done
    echo '-- End of the databases'
}

# Prints a CREATE TABLESPACE statement, once it has a directory that PostgreSQL accepts.
prepare_tablespace() {
    location=${1%??} && location=${location##*\'} # PostgreSQL allows no quote in it
    used=$(sql -c 'SELECT pg_tablespace_location(oid) FROM pg_tablespace') suffix=
    if ! has_line "$used" "$location" && mkdir -p "$location"; then
        mount=$(mount_of "$location")
        [ -n "$mount" ] || warn "the tablespace at $location is in no volume, and will be lost with this task; mount one, and restore again"
        old=$location/$(sql -c "$VERSION_DIRECTORY")
        if [ -n "$mount" ] && has_line "$COVEY_RESTORED" "$mount"; then
            rm -rf "$old" # a copy from the backup of the volume; the dump has its data
        elif [ -e "$old" ]; then
            suffix=/restored-$(date +%s)
            warn "$old has files of another server, which are kept; the tablespace is now at $location$suffix"
            mkdir "$location$suffix" || : # PostgreSQL reports a directory that it cannot use
        fi
        [ "$(id -u)" != 0 ] || chown "$(stat -Lc %u:%g "$(sql -c 'SHOW data_directory')")" "$location$suffix" || :
    fi
    printf '%s\n' "${1%??}$suffix';"
}

# Passes on the roles, but for a change that would lock the task's own user out.
pass_roles() {
    while IFS= read -r line; do
        case $line in
            "ALTER ROLE $own WITH SUPERUSER "*" LOGIN "*) ! $needs_password || continue ;;
            "ALTER ROLE $own WITH "*) continue ;;
            "CREATE TABLESPACE "*" LOCATION '/"*"';") line=$(prepare_tablespace "$line" </dev/null) ;;
        esac
        printf '%s\n' "$line"
    done
}

# Terse errors quote no statement, which could have a password. With -f, they have line numbers.
run_statements() {
    psql -Xqw -v VERBOSITY=terse -f - >/dev/null
}

# Prints what the agent needs to check the task's own password, unless no client is asked for one: USER:PASSWORD:STORED,
# in hex. A statement with the password could end up in the server's log.
print_login() {
    [ -n "$PGPASSWORD" ] || return 0
    found=$(sql -c "SET search_path = ''" -c "SELECT encode(textsend(rolname), 'hex') || ':' || encode(textsend(
            coalesce(rolpassword, '')), 'hex') FROM pg_authid WHERE rolname = current_user
        AND EXISTS (SELECT FROM pg_hba_file_rules WHERE auth_method IN ('scram-sha-256', 'md5', 'password'))" 2>/dev/null) ||
        warn 'cannot check that POSTGRES_PASSWORD still logs in; check the applications'
    [ -z "$found" ] ||
        printf 'covey-login: %s:%s:%s\n' "${found%:*}" "$(printf %s "$PGPASSWORD" | od -An -v -tx1 | tr -d ' \n')" "${found#*:}" >&2
}

load() {
    connect
    if [ -n "$path" ]; then
        # A database is dropped from a connection to another one.
        [ "$path" != "$PGDATABASE" ] || PGDATABASE=$(sql -c "SELECT datname FROM pg_database WHERE datallowconn
            AND datconnlimit <> -2 ORDER BY datname = current_database(), datname <> 'template1' LIMIT 1")
        run_statements
        return
    fi
    own=$(sql -c 'SELECT quote_ident(current_user)')
    (PGPASSWORD='' PGPASSFILE=/nonexistent sql -c '') 2>/dev/null && needs_password=false || needs_password=true
    roles=$(pass_roles)
    kept=
    [ -z "$COVEY_KEEP_PASSWORDS" ] || kept=$(sql -c "SET search_path = ''" -c "SELECT format('ALTER ROLE %I PASSWORD %L;',
        rolname, rolpassword) FROM pg_authid WHERE rolcanlogin")
    printf '%s\n' "$roles" "$kept" | run_statements
    print_login
}
