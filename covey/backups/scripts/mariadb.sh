# A dump has all databases but `mysql` and `sys`, and then the users with their grants. It leaves out the users that
# the entry point makes for each data directory: the password of `healthcheck` is in a file there, and root's is in the
# task's variables.

# Unquoted, as it is several words. MYSQL_HOST may name another server.
LOCAL='--protocol=socket --host=localhost --skip-ssl --default-character-set=utf8mb4 --max-allowed-packet=1G'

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
        [ $is_last = 0 ] || fail $NO_LOGIN "$said"
        if by_port=$(sql --protocol=tcp --host=127.0.0.1 -e 'SELECT 1' 2>&1) || is_denied "$by_port"; then is_last=1; fi
    fi
    return 1
}

connect() {
    client=$(program mariadb mysql)
    user=root
    password=$(variable MARIADB_ROOT_PASSWORD MYSQL_ROOT_PASSWORD)
    hash=$(variable MARIADB_ROOT_PASSWORD_HASH)
    if [ -n "${MARIADB_RANDOM_ROOT_PASSWORD:-}${MYSQL_RANDOM_ROOT_PASSWORD:-}$hash" ] && [ -z "$password" ]; then
        user=$(variable MARIADB_USER MYSQL_USER)
        password=$(variable MARIADB_PASSWORD MYSQL_PASSWORD)
        [ -n "$user" ] || fail $NO_LOGIN "the password of root is not known, and MARIADB_USER is not set"
    fi
    export MYSQL_PWD="$password"
    is_last=0
    within "$ready_s" is_ready || fail $NOT_READY "$said"
}

run_dumper() {
    "$dumper" $LOCAL --user="$user" --comments --skip-dump-date --single-transaction "$@"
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

dump() {
    dumper=$(program mariadb-dump mysqldump)
    connect
    set -- --all-databases --add-drop-database --routines --events --triggers \
        --ignore-database=mysql --ignore-database=sys --ignore-database='#mysql50#lost+found'
    case $("$dumper" --help) in *--dump-history*) set -- "$@" --dump-history ;; esac
    if [ "$user" = root ]; then
        run_dumper "$@" --hex-blob
        dump_users
    else
        refuse_what_others_defined
        run_dumper "$@" --no-tablespaces # in hex, a row may pass max_allowed_packet, which only root can raise
    fi
    echo '-- End of the databases'
}

load() {
    connect
    # An open transaction would keep its database from being dropped. A connection may have ended meanwhile.
    sql -e "SELECT CONCAT('KILL ', id, ';') FROM information_schema.processlist
            WHERE id <> CONNECTION_ID() AND db IS NOT NULL AND user NOT IN ('system user', 'event_scheduler')" |
        sql --force >/dev/null 2>&1 || :
    first="SET SESSION lock_wait_timeout = $ready_s, max_statement_time = 0"
    if [ "$user" = root ]; then
        # A connection keeps the limit that it began with, so it can set the server's back at once.
        before=$(sql -e 'SELECT @@GLOBAL.max_allowed_packet; SET GLOBAL max_allowed_packet = 1073741824')
        first="$first, GLOBAL max_allowed_packet = $before"
    fi
    sql --binary-mode --comments --skip-force --skip-reconnect --init-command="$first" >/dev/null
}
