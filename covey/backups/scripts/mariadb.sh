# A dump has the users, all databases but `mysql` and `sys`, and added tables of `mysql`. It leaves out the users that
# the entry point makes for each data directory: the password of `healthcheck` is in a file there, and root's is in the
# task's variables.

# Unquoted, as it is several words. MYSQL_HOST may name another server.
LOCAL='--protocol=socket --host=localhost --skip-ssl --default-character-set=utf8mb4 --max-allowed-packet=1G'
OF_USERS="BINARY table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')"

sql() {
    "$client" $LOCAL --user="$user" --connect-timeout=10 --batch --raw --skip-column-names "$@"
}

is_denied() {
    case $1 in *"ERROR 1045"* | *"ERROR 1698"* | *"ERROR 1130"*) return 0 ;; esac
    return 1
}

# The temporary server of the first start has no port, and at first no passwords.
is_ready() {
    if is_first_process mariadbd mysqld; then is_last=1; fi
    if said=$(sql -e "SELECT $is_last OR NOT @@skip_networking" 2>&1); then
        case $said in 1 | *[[:space:]]1) return 0 ;; esac
        said='the temporary server of the first start still runs'
    elif is_denied "$said"; then
        if [ $is_last = 1 ]; then
            # The image prefers a random password to a given one, but the data may be older than that variable.
            [ -n "$is_random" ] || fail $NO_LOGIN "$said"
            use_own_user
        fi
        if by_port=$(sql --protocol=tcp --host=127.0.0.1 -e 'SELECT 1' 2>&1) || is_denied "$by_port"; then is_last=1; fi
    fi
    return 1
}

use_own_user() {
    user=$(variable MARIADB_USER MYSQL_USER)
    MYSQL_PWD=$(variable MARIADB_PASSWORD MYSQL_PASSWORD)
    is_random=
    [ -n "$user" ] || fail $NO_LOGIN "the password of root is not known, and MARIADB_USER is not set"
}

connect() {
    client=$(program mariadb mysql)
    case $("$client" --version) in *MySQL* | *' Ver '[89].*) fail $NO_PROGRAM "$client is MySQL's client" ;; esac
    user=root
    MYSQL_PWD=$(variable MARIADB_ROOT_PASSWORD MYSQL_ROOT_PASSWORD)
    export MYSQL_PWD
    is_random=${MARIADB_RANDOM_ROOT_PASSWORD:-}${MYSQL_RANDOM_ROOT_PASSWORD:-}$(variable MARIADB_ROOT_PASSWORD_HASH)
    [ -z "$is_random" ] || [ -n "$MYSQL_PWD" ] || use_own_user
    is_last=0
    within "$ready_s" is_ready || fail $NOT_READY "$said"
}

run_dumper() {
    "$dumper" $LOCAL --user="$user" --comments --skip-dump-date "$moment" "$@"
}

# with_lines LINES COMMAND...: runs a command with each line as a further argument.
with_lines() {
    printf '%s\n' "$1" | {
        shift
        while IFS= read -r line; do
            [ -z "$line" ] || set -- "$@" "$line"
        done
        "$@"
    }
}

# Only root may create what runs as another user.
refuse_what_others_defined() {
    others=$(sql -e "SELECT name FROM (
        SELECT table_schema db, table_name name, definer FROM information_schema.views
        UNION SELECT trigger_schema, trigger_name, definer FROM information_schema.triggers
        UNION SELECT routine_schema, routine_name, definer FROM information_schema.routines
        UNION SELECT event_schema, event_name, definer FROM information_schema.events
    ) defined WHERE db NOT IN ('mysql', 'sys') AND definer <> CURRENT_USER()")
    [ -z "$others" ] || fail $NOT_LOADABLE "$others"
}

# warn_of_rows TEXT QUERY
warn_of_rows() {
    found=$(sql -e "$2")
    warn_of "$1" "$found"
}

# warn_of_tables TEXT CONDITION
warn_of_tables() {
    warn_of_rows "$1" "SELECT CONCAT(table_schema, '.', table_name) FROM information_schema.tables WHERE $2 ORDER BY 1"
}

warn_of_system_databases() {
    warn_of_rows 'plugins and loadable functions are not saved (install them in an init script)' \
        'SELECT name FROM mysql.plugin UNION SELECT CONVERT(name USING utf8mb4) FROM mysql.func ORDER BY 1'
    warn_of_tables 'tables in sys are not saved' "BINARY table_schema = 'sys' AND table_type <> 'VIEW' AND table_name <> 'sys_config'"
    warn_of_rows 'routines and events in system databases are not saved' "SELECT CONCAT(db, '.', name) FROM (
            SELECT db, name, definer FROM mysql.proc UNION SELECT db, name, definer FROM mysql.event
        ) made WHERE db IN ('mysql', 'sys') AND definer NOT LIKE 'mariadb.sys@%' AND name NOT LIKE '%GeometryColumn' ORDER BY 1"
}

# A user does not see the databases that it may not read, but their directories show. That accounts are not saved is
# noted when the backups are set up.
warn_of_unreadable_databases() {
    data=$(sql -e 'SELECT @@datadir')
    only="without root's password in MARIADB_ROOT_PASSWORD, only what $user can read is saved"
    if [ ! -d "${data%/}/mysql" ]; then
        warn "$only; whether there are other databases is unknown, as $data cannot be read"
        return
    fi
    readable=$(sql -e 'SELECT CAST(CONVERT(schema_name USING filename) AS BINARY) FROM information_schema.schemata')
    warn_of "$only; set it, or grant $user these databases" "$(for each in "${data%/}"/*/; do
        each=${each%/}
        case ${each##*/} in mysql | sys | performance_schema) continue ;; esac
        case $(ls -A "$each" 2>/dev/null) in *.frm*) has_line "$readable" "${each##*/}" || printf '%s\n' "${each##*/}" ;; esac
    done)"
}

# What those who name the dump accept, as the manual says it.
warn_of_choice() {
    if [ "$user" != root ]; then
        warn "without root's password, accounts are not saved"
    elif [ -n "$(sql -e "SHOW ALL SLAVES STATUS; SHOW VARIABLES WHERE variable_name = 'wsrep_on' AND value = 'ON'")" ]; then
        warn 'the state of its replication is not saved'
    fi
    [ -n "$MYSQL_PWD$is_random${MARIADB_ALLOW_EMPTY_ROOT_PASSWORD:-}${MYSQL_ALLOW_EMPTY_PASSWORD:-}" ] ||
        warn 'without MARIADB_ROOT_PASSWORD, the server may not start on an empty volume to load the dump'
    warn_of_rows 'FLOAT columns are rounded in' "SELECT DISTINCT CONCAT(table_schema, '.', table_name)
        FROM information_schema.columns WHERE data_type = 'float' AND $OF_USERS ORDER BY 1"
}

# Only InnoDB and its like can be read as of one moment. For other tables, such as MyISAM's, writers have to wait. The
# locks end with the dumper's connection. Only root can lock all databases at once.
choose_moment() {
    moment=--single-transaction
    plain=$(sql -e "SELECT 1 FROM information_schema.tables JOIN information_schema.engines USING (engine)
        WHERE transactions <> 'YES' AND $OF_USERS LIMIT 1")
    [ -n "$plain" ] || return 0
    if [ "$user" = root ]; then moment=--lock-all-tables; else moment=--lock-tables; fi
}

# The tables that users have created in the database `mysql`.
dump_added_tables() {
    system='(columns|global|procs|proxies|tables)_priv|(column|(innodb_)?(index|table))_stats|(general|slow)_log'
    system="$system|db|event|func|host|plugin|proc|roles_mapping|servers|transaction_registry|user|ndb_binlog_index"
    system="$system|help_(category|keyword|relation|topic)|(gtid_|slave_|spider_|time_zone|wsrep_).*"
    added=$(sql -e "SELECT table_name FROM information_schema.tables
        WHERE BINARY table_schema = 'mysql' AND table_name NOT REGEXP '^($system)\$'")
    [ -z "$added" ] || with_lines "$added" run_dumper $history --hex-blob -- mysql
}

dump_users() {
    own="User = 'mariadb.sys' OR User = 'root' AND Host IN ('localhost', '%')"
    directory=$(sql -e 'SELECT @@datadir')
    [ ! -e "$directory/.my-healthcheck.cnf" ] || own="$own OR User = 'healthcheck'"
    echo 'USE mysql;'
    sql -e "SELECT CONCAT('DROP USER IF EXISTS ', QUOTE(User), '@', QUOTE(Host), ';') FROM mysql.user
            WHERE is_role = 'N' AND NOT ($own)"
    rows='--no-create-info --skip-triggers --skip-add-locks --skip-disable-keys --replace --complete-insert'
    run_dumper $rows --where="NOT ($own)" mysql global_priv db tables_priv columns_priv procs_priv proxies_priv
    run_dumper $rows mysql roles_mapping servers
    echo 'FLUSH PRIVILEGES;'
}

# Prints the files that a restore empties with the database, and that MariaDB has not made.
other_files() {
    data=$(sql -e 'SELECT @@datadir')
    for each in "${data%/}"/*; do
        case ${each##*/} in
            aria_log* | ib_* | ibdata* | ibtmp* | undo[0-9]* | *[._]info | *.[0-9][0-9][0-9][0-9][0-9][0-9]*) ;;
            *.err | *.flag | *.index | *.log | *.pid | *.state | galera.cache | g*state.dat | system_mysql_backup*) ;;
            performance_schema | lost+found) ;;
            *) [ -S "$each" ] || [ -e "$each/db.opt" ] || has_line "$COVEY_MOUNTS" "$each" ||
                case $(ls -A "$each" 2>/dev/null) in '' | *.frm*) ;; *) printf '%s\n' "$each" ;; esac ;;
        esac
    done
}

dump() {
    dumper=$(program mariadb-dump mysqldump)
    connect
    choose_moment
    ! is_chosen || warn_of_choice
    # --ignore-database would also skip a user's database `Sys`. But --databases needs at least one name.
    databases=$(sql -e "SELECT schema_name FROM information_schema.schemata WHERE BINARY schema_name
        NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema', '#mysql50#lost+found') ORDER BY 1")
    set -- --databases
    [ -n "$databases" ] ||
        set -- --all-databases --ignore-database=mysql --ignore-database=sys --ignore-database='#mysql50#lost+found'
    history=
    case $("$dumper" --help) in
        *--dump-history*) history=--dump-history ;;
        *) warn_of_tables 'the history of these tables is not saved before MariaDB 10.11' "table_type = 'SYSTEM VERSIONED'" ;;
    esac
    # mariadb-dump stops at a view whose columns it cannot list.
    invalid="table_type = 'VIEW' AND table_schema NOT IN ('mysql', 'sys')
        AND (table_schema, table_name) NOT IN (SELECT table_schema, table_name FROM information_schema.columns)"
    warn_of_tables 'invalid views are not saved (fix or drop them)' "$invalid"
    ignored=$(sql -e "SELECT CONCAT('--ignore-table=', table_schema, '.', table_name) FROM information_schema.tables WHERE $invalid")
    warn_of "other files beside the database's are not saved (move them to another volume)" "$(other_files)"
    set -- "$(printf '%s\n' "$ignored" -- "$databases")" run_dumper "$@" $history --add-drop-database --routines --events --triggers
    warn_of_tables 'the rows of tables with external data are not saved' "engine IN ('CONNECT', 'FEDERATED', 'S3', 'SPIDER')"
    if [ "$user" = root ]; then
        echo '-- MariaDB dump with accounts' # the first line identifies the kind of a dump
        dump_users # a view can only be created once the definers of its functions exist
        with_lines "$@" --hex-blob
        dump_users # again, as replacing a routine changes its grants
        dump_added_tables
        warn_of_system_databases
    else
        refuse_what_others_defined
        warn_of_unreadable_databases
        with_lines "$@" --no-tablespaces # in hex, a row may pass max_allowed_packet, which only root can raise
    fi
    echo '-- End of the databases'
}

own_user_logs_in() (
    [ -n "$(variable MARIADB_USER MYSQL_USER)" ] && use_own_user && sql -e 'SELECT 1' </dev/null
) >/dev/null 2>&1

# Prints statements that give all accounts their present logins. A null in a patch removes the dump's value.
present_logins() {
    sql -e "SELECT CONCAT('UPDATE mysql.global_priv SET Priv = JSON_MERGE_PATCH(Priv, CONVERT(x''', HEX(JSON_OBJECT(
            'plugin', JSON_VALUE(Priv, '\$.plugin'), 'auth_or', JSON_EXTRACT(Priv, '\$.auth_or'),
            'authentication_string', JSON_VALUE(Priv, '\$.authentication_string')
        )), ''' USING utf8mb4)) WHERE HEX(User) = ''', HEX(User), ''' AND HEX(Host) = ''', HEX(Host), ''';')
        FROM mysql.global_priv" </dev/null
    echo 'FLUSH PRIVILEGES;'
}

load() {
    connect
    own_user_logs_in && had_login=true || had_login=false
    # An open transaction would keep its database from being dropped. A connection may have ended meanwhile.
    sql -e "SELECT CONCAT('KILL ', id, ';') FROM information_schema.processlist
            WHERE id <> CONNECTION_ID() AND db IS NOT NULL AND user NOT IN ('system user', 'event_scheduler')" |
        sql --force >/dev/null 2>&1 || :
    first="SET SESSION lock_wait_timeout = $ready_s, max_statement_time = 0, check_constraint_checks = 0"
    kept=
    if [ "$user" = root ]; then
        [ -z "$COVEY_KEEP_PASSWORDS" ] || kept=$(present_logins)
        # A connection keeps the limit that it began with, so it can set the server's back at once.
        before=$(sql -e 'SELECT @@GLOBAL.max_allowed_packet; SET GLOBAL max_allowed_packet = 1073741824')
        first="$first, GLOBAL max_allowed_packet = $before"
    fi
    sql --binary-mode --comments --force --skip-reconnect --init-command="$first" >/dev/null
    [ -z "$kept" ] || printf '%s\n' "$kept" | sql
    if $had_login && ! own_user_logs_in; then
        name=$(variable MARIADB_USER MYSQL_USER)
        warn "the password in MARIADB_PASSWORD no longer logs in as $name, who has the password from the dump now, so \
applications that use it fail; to set it again, run ALTER USER '$name'@'%' IDENTIFIED BY 'PASSWORD' in: \
covey exec -it $COVEY_SERVICE ${client##*/} -u root -p"
    fi
}
