# A dump is a copy of the file, by SQLite's backup API. Unlike the text of `.dump`, it has the row ids, the settings
# in the header and the tables of modules that sqlite3 lacks, and writers wait only for a local copy.
beside=$path-covey-tmp
elsewhere=/tmp/.covey-$(printf %s "$path" | tr / -)
start_s=$((ready_s < 10 ? ready_s : 10)) # for the program to create its file; the path may be mistyped

# sql FILE STATEMENT...
sql() {
    file=$1
    shift
    printf '%s\n' ".timeout ${ready_s}000" "$@" | sqlite3 -init /dev/null -batch -bail "$file"
}

clean() {
    for each in "$beside" "$elsewhere"; do
        [ ! -d "$each" ] || rm -rf "$each"
    done
}

enter_own_directory() {
    clean
    trap clean EXIT
    enter_new "$beside" "$elsewhere"
}

has_content() {
    [ -f "$path" ] && [ -s "$path" ]
}

# Collations, functions and modules of the program are unknown to sqlite3. That is no damage.
check_copy() {
    said=$(sql copy 'PRAGMA ignore_check_constraints = 1;' 'PRAGMA quick_check(3);' 2>&1) || :
    case $said in
        ok | *'no such '* | *'unknown function'*) ;;
        *) fail $DAMAGED "$said" ;;
    esac
}

dump() {
    program sqlite3 >/dev/null
    within $start_s has_content || fail $NO_FILE
    [ ! -L "$path" ] || fail $IS_LINK # the real file would be saved as one of the others
    enter_own_directory
    # Outside a transaction, the copy would begin again after each write of the program.
    sql "$path" 'BEGIN;' 'SELECT count(*) FROM sqlite_master;' '.backup copy' 'COMMIT;' >/dev/null
    check_copy
    cat copy
}

# Whether the file is there and has not changed for a second, so that the program has made its tables and first rows.
is_at_rest() {
    before=$(stat -c '%s %y' "$path" "$path-wal" 2>&1) || :
    sleep 1
    has_content && [ "$before" = "$(stat -c '%s %y' "$path" "$path-wal" 2>&1)" ]
}

# Prints whom a new file is for: the owner of its directory, or else the first process that is not root's.
owner() {
    found=$(stat -c %u:%g "${path%/*}/")
    for each in /proc/[0-9]*/status; do
        case $found in '' | 0:*) ;; *) break ;; esac
        found=$(sed -n 's/^[UG]id:[[:space:]]*\([0-9]*\).*/\1/p' "$each" 2>/dev/null | tr '\n' :)
    done
    found=${found%:}
    echo "${found:-0:0}"
}

load() {
    program sqlite3 >/dev/null
    within $start_s is_at_rest || :
    [ -d "${path%/*}/" ] && [ ! -d "$path" ] || fail $NO_FILE
    enter_own_directory
    cat >copy
    check_copy
    if [ ! -e "$path" ]; then
        : >>"$path"
        [ "$(id -u)" != 0 ] || chown "$(owner)" "$path"
    fi
    # A file in WAL mode cannot change its page size.
    mode=$(sql "$path" 'PRAGMA journal_mode;')
    size=$(sql "$path" 'PRAGMA page_size;')
    if [ "$mode" = wal ] && [ "$size" != "$(sql copy 'PRAGMA page_size;')" ]; then
        sql copy 'PRAGMA journal_mode = DELETE;' "PRAGMA page_size = $size;" 'VACUUM;' >/dev/null
    fi
    # This writes into the file, under its locks. If the file were replaced, the program's journal would damage it.
    sql "$path" '.restore copy'
}
