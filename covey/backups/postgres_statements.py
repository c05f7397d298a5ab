"""The statements that `PostgresReader` adds to a dump. Pure.

A dump empties the `search_path`, since a function of any schema on it could take the place of a built-in one
(CVE-2018-1058). But users' functions often need their schemas. So these are kept in the setting `covey.path`, and are on
the path only for a statement that runs such functions. Covey's own statements never have them.

Those are the loading of rows, the refresh of a materialized view, an index or constraint that names a function or
operator outside `pg_catalog`, and a definition that has failed with the empty path. There, another role's function can
still capture a call.
"""

_SEARCH_PATH = b"""SELECT set_config('covey.path', concat_ws(', ', 'pg_catalog',
    replace(coalesce((array_agg(path ORDER BY setrole DESC, setdatabase DESC)
        FILTER (WHERE setrole = 0 OR pg_get_userbyid(setrole) = %(owner)s))[1], %(default)s),
        '"$user"', quote_ident(%(owner)s)),
    %(default)s, string_agg(path, ', ' ORDER BY setdatabase DESC),
    (SELECT string_agg(quote_ident(rolname), ', ') FROM pg_roles WHERE rolcanlogin)
), false) FROM pg_db_role_setting LEFT JOIN pg_database d ON d.oid = setdatabase,
    unnest(setconfig) setting, substr(setting, 13) path
WHERE left(setting, 12) = 'search_path=' AND path <> '' AND (setdatabase = 0 OR datname = current_database());
"""
_DEFAULT_PATH = b"(SELECT nullif(reset_val, '') FROM pg_settings WHERE name = 'search_path')"
_WIDEN = b"set_config('search_path', current_setting('covey.path'), %s)"
_WITH_SCHEMAS = b"PERFORM %s; EXECUTE command;" % (_WIDEN % b"true")
WIDEN_PATH, EMPTY_PATH = b"SELECT %s;\n" % (_WIDEN % b"false"), b"SET search_path = '';\n"

# From version 18 on, the server warns of the constraints that `relchecks` does not count.
_SUSPEND_CHECKS = b"""BEGIN; SET LOCAL client_min_messages = error;
UPDATE pg_class SET relchecks = 0 WHERE oid = to_regclass(%s) AND relchecks > 0;
UPDATE pg_constraint SET contype = 't' WHERE contypid >= 16384 AND contype = 'c';
"""
_RESUME_CHECKS = b"""UPDATE pg_class SET relchecks = n FROM (
    SELECT conrelid, count(*) n FROM pg_constraint WHERE conrelid = to_regclass(%s) AND contype = 'c' GROUP BY 1
) checks WHERE oid = conrelid;
UPDATE pg_constraint SET contype = 'c' WHERE contypid >= 16384 AND contype = 't'; COMMIT;
"""
# Reads any rows as a single column, and stores none. COPY never writes a backspace without escaping it.
DISCARD_ROWS = rb"ROLLBACK; BEGIN; COPY pg_description (description) FROM stdin (DELIMITER E'\b') WHERE false"

_POSTPONED = b"coalesce(nullif(current_setting('covey.postponed', true), ''), '{}')::text[]"
_REFRESH = b"""DECLARE command text := %s; BEGIN %s
EXCEPTION WHEN object_not_in_prerequisite_state THEN PERFORM set_config('covey.postponed', array_append(%s,
    format('SELECT set_config(''search_path'', %%L, true); %%s', current_setting('covey.path'), command))::text, false);
END"""
REFRESH_POSTPONED = (
    b"""DO $$DECLARE todo text[] := %s; command text; errors text[]; tried int; BEGIN LOOP
    tried := cardinality(todo); errors := '{}';
    FOREACH command IN ARRAY todo LOOP
        BEGIN EXECUTE command; SET LOCAL search_path = ''; todo := array_remove(todo, command);
        EXCEPTION WHEN OTHERS THEN errors := array_append(errors, substring(command, 'REFRESH .*') || ' ' || SQLERRM);
        END;
        COMMIT;
    END LOOP;
    EXIT WHEN cardinality(todo) = 0;
    IF cardinality(todo) = tried THEN RAISE USING MESSAGE = array_to_string(errors, '; '); END IF;
END LOOP; END$$;
"""
    % _POSTPONED
)


def search_path_of(owner: bytes) -> bytes:
    """Set `covey.path` to the schemas of an object's owner, and then those of the other roles."""
    return _SEARCH_PATH % {b"owner": _literal(owner), b"default": _DEFAULT_PATH}


def without_checks(table: bytes) -> tuple[bytes, bytes]:
    """Return the beginning and the end of a transaction in which the checks of a table and of domains are off.

    A check may read a table that is loaded later, or reject rows that it once accepted. PostgreSQL has no switch for
    checks, and inherited ones cannot be dropped, so the catalog is edited. The edit is never committed.
    In between, the users' schemas are on the path, for generated columns.
    """
    return _SUSPEND_CHECKS % _literal(table) + WIDEN_PATH, EMPTY_PATH + _RESUME_CHECKS % _literal(table)


def refresh_or_postpone(statement: bytes) -> bytes:
    """Leave a materialized view to `REFRESH_POSTPONED` if its functions read one that is not populated yet."""
    return b"DO %s;\n" % _literal(_REFRESH % (_literal(statement.strip()), _WITH_SCHEMAS, _POSTPONED))


def with_schemas(statement: bytes, *, only_if_needed: bool) -> bytes:
    """Run a statement with the users' schemas on the path. `only_if_needed`: after it has failed without them."""
    first = b"EXECUTE command; EXCEPTION WHEN OTHERS THEN " if only_if_needed else b""
    block = b"DECLARE command text := %s; BEGIN %s%s END" % (_literal(statement), first, _WITH_SCHEMAS)
    return b"DO %s;\n" % _literal(block)


def _literal(text: bytes) -> bytes:
    return b"E'%s'" % text.replace(b"\\", b"\\\\").replace(b"'", b"''")
