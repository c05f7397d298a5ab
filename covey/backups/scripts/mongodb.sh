# A dump is a line, and then the archive of mongodump. The line has the number of members of the replica set, which is 0
# for a standalone server, and the address of the one that was dumped, or else `locked`. The archive of a member includes
# its oplog.
#
# `mongorestore --drop` would leave the collections that the dump lacks, and replace the user that it is logged in as.
# So `load` drops all but that user itself. Without --drop, mongorestore leaves a user who exists as they are.
#
# A standalone server has no oplog, so writes are locked during its dump. That lock would outlive a script that is killed.
# So `guard` runs beside `dump`, and goes on even without the agent.
#
# COVEY_PORT is the server's argument.
locked=/tmp/.covey-locked

# The beginning of each program for mongosh. It prints remarks of its own, so lines for this script begin with `covey-`.
PRELUDE='
function stop(code, why) { print("covey-said: " + why); quit(code); }
function attempt(command, name) {
    let answer; // after `return`, mongosh would not wait for the answer, and the error would escape
    try { answer = db.getSiblingDB(name || "admin").runCommand(command); }
    catch (error) { answer = {ok: 0, code: error.code, errmsg: error.message}; }
    return answer;
}
function must(command, name) {
    const answer = attempt(command, name);
    if (!answer.ok) stop(1, Object.keys(command)[0] + ": " + answer.errmsg);
    return answer;
}
const env = process.env, user = env.COVEY_USER, role = "covey-restore";
const needsLogin = attempt({getCmdLineOpts: 1}).code == 13; // Unauthorized; 18 is AuthenticationFailed
if (needsLogin) {
    if (!user || !env.COVEY_PASSWORD) stop('$NO_LOGIN', "the server needs a login, and the service has none");
    try { db.auth(user, env.COVEY_PASSWORD); }
    catch (error) { stop(error.code == 18 ? '$NO_LOGIN' : 1, user + ": " + error.message); }
    const roles = must({connectionStatus: 1}).authInfo.authenticatedUserRoles;
    if (!roles.some(each => each.role == "root" && each.db == "admin")) stop('$NO_LOGIN', user + " lacks the role root");
}
'

# Exits with 1 while it is worth waiting. An emptied member has no set, and the health check that may initiate one runs
# only after the load. Alone, a member of a larger set would become a second primary, with older data.
CHECK='
const options = must({getCmdLineOpts: 1}).parsed, state = must({isMaster: 1}), isLoad = env.COVEY_ACTION == "load";
if (options.processManagement?.fork && options.net?.bindIp == "127.0.0.1")
    stop(1, "the temporary server of the first start still runs");
if (options.sharding) stop('$NOT_LOADABLE', "the server is part of a sharded cluster");
if (isLoad && !state.setName && attempt({replSetGetStatus: 1}).code == 94) { // NotYetInitialized
    if (env.COVEY_MEMBERS > 1) stop('$NOT_LOADABLE', "the dump is of a replica set with several members");
    const _id = options.replication.replSet || options.replication.replSetName;
    for (const host of [env.COVEY_MEMBER, "127.0.0.1:" + env.COVEY_PORT])
        if (host && attempt({replSetInitiate: {_id, members: [{_id: 0, host}]}}).ok) break;
}
const members = (state.hosts || []).concat(state.passives || [], state.hidden ? [state.me] : []).length;
if (isLoad && state.secondary && members > 1) stop('$NOT_LOADABLE', "the server is a secondary");
if (!state.ismaster && (isLoad || !state.secondary)) stop(1, "the server is no working member of a replica set");
print("covey-server: " + (needsLogin ? "login" : "open") + " " + members + " " + (state.me || ""));
print("covey-data: " + (options.storage?.dbPath || "/data/db"));
const key = options.security?.keyFile || "";
if (key.startsWith((options.storage?.dbPath || "/data/db").replace(/\/*$/, "/"))) print("covey-key: " + key);
'

# The role root may not replay an oplog, so the user gets another one until FINISH. A killed load may have left it.
EMPTY='
for (const {name} of must({listDatabases: 1, nameOnly: true}).databases)
    if (!["admin", "config", "local"].includes(name)) must({dropDatabase: 1}, name);
for (const name of db.getCollectionNames()) if (!name.startsWith("system.")) must({drop: name});
for (const each of must({usersInfo: {forAllDBs: true}}).users)
    if (each.user != user || each.db != "admin") must({dropUser: each.user}, each.db);
for (const each of db.system.roles.find().toArray()) if (each.role != role) must({dropRole: each.role}, each.db);
if (needsLogin) {
    const privileges = [{resource: {anyResource: true}, actions: ["anyAction"]}];
    if (!must({rolesInfo: role}).roles.length) must({createRole: role, roles: [], privileges});
    must({grantRolesToUser: user, roles: [role]});
}
'

# In a replica set, the connection is useless once it has lost the role.
FINISH='
must({fsync: 1});
if (must({rolesInfo: role}).roles.length) must({dropRole: role, writeConcern: {w: 1, j: true}});
'

# 20 is IllegalOperation: it is not locked.
UNLOCK='
const unlocked = attempt({fsyncUnlock: 1});
if (!unlocked.ok && unlocked.code != 20) stop(1, "fsyncUnlock: " + unlocked.errmsg);
'

# Prints the rest of the lines of `output` that begin with covey-NAME.
marked() {
    printf '%s\n' "$output" | sed -n "s/^covey-$1: //p"
}

# Runs a program in mongosh. Sets `output`, and `said` to the reason of a failure.
evaluate() {
    find_port
    output=$(COVEY_ACTION=$action COVEY_PORT=$port COVEY_USER=$user COVEY_PASSWORD=$password mongosh --quiet --norc \
        --host 127.0.0.1 --port "$port" --eval "$PRELUDE$1" admin 2>&1 </dev/null) && return
    code=$?
    said=$(marked said)
    said=${said:-$output}
    return $code
}

# The name of the server's socket also shows a port that only its configuration file has.
find_port() {
    set -- /tmp/mongodb-*.sock
    port=27017
    if [ $# = 1 ] && [ -S "$1" ]; then port=${1#*-} port=${port%.sock}; fi
    case ${COVEY_PORT:-} in '' | *[!0-9]*) ;; *) port=$COVEY_PORT ;; esac
}

is_ready() {
    evaluate "$CHECK" && return
    case $code in "$NO_LOGIN") fail $NO_LOGIN "$said" ;; "$NOT_LOADABLE") fail $NOT_LOADABLE "$said" ;; esac
    return 1
}

find_login() {
    user=$(variable MONGO_INITDB_ROOT_USERNAME MONGODB_INITDB_ROOT_USERNAME)
    password=$(variable MONGO_INITDB_ROOT_PASSWORD MONGODB_INITDB_ROOT_PASSWORD)
}

connect() {
    for each in mongosh mongodump mongorestore; do program $each >/dev/null; done
    find_login
    within "$ready_s" is_ready || fail $NOT_READY "$said"
    read -r access members member <<END
$(marked server)
END
}

# run_tool PROGRAM OPTION...: it reads the password from a pipe, as YAML.
run_tool() {
    set -- "$@" --host=127.0.0.1 --port="$port" --archive
    if [ "$access" = open ]; then
        "$@"
    else
        { printf '%s\n' "$password" | sed "s/'/''/g; s/.*/password: '&'/" |
            "$@" --username="$user" --authenticationDatabase=admin --config=/dev/fd/3 3<&0 <&4; } 4<&0
    fi
}

unlock() {
    [ -e $locked ] || return 0
    evaluate "$UNLOCK" && rm -f $locked
}

# COVEY_RUN is among the arguments of the script that dumps.
guard() {
    for each in /proc/[0-9]*; do
        while case $(tr '\0' ' ' <"$each/cmdline") in *"$COVEY_RUN"*) ;; *) false ;; esac 2>/dev/null; do
            sleep 1
        done
    done
    find_login
    within "$ready_s" unlock
}

# Prints the files that a restore empties with the database, and that MongoDB has not made.
other_files() {
    for each in "$(marked data)"/*; do
        case ${each##*/} in
            *.wt | WiredTiger* | journal | diagnostic.data | storage.bson | mongod.lock | _tmp | lost+found) ;;
            *) case $(ls -A "$each") in '' | *.wt | collection*index) ;; *) printf '%s\n' "$each" ;; esac ;;
        esac
    done
}

dump() {
    connect
    if is_chosen; then
        [ "$members" = 1 ] || fail 1 'only the dump of a replica set with one member locks nothing, and can be loaded'
        warn_of "other files beside the database's are not saved" "$(other_files)"
    fi
    warn_of "the key file is among the database's files, and is not saved (move it to a secret)" "$(marked key)"
    echo "MongoDB dump, members: $members ${member:-locked}"
    if [ "$members" != 0 ]; then
        run_tool mongodump --oplog </dev/null
        return
    fi
    unlock || fail 1 "$said"
    said=$(touch $locked 2>&1) || fail 1 "$said"
    evaluate 'must({fsync: 1, lock: true});' || fail 1 "$said"
    run_tool mongodump </dev/null
    [ -e $locked ] || fail 1 'the lock has ended before the dump'
    unlock || fail 1 "$said"
}

clean() {
    find_login
    evaluate "$FINISH" || fail 1 "$said"
}

# mongorestore exits with 0 although it has skipped documents. One that was deleted and inserted again during the dump
# is in it twice, so --stopOnError would make a good dump useless. The oplog has its last version.
report_skipped() {
    skipped=$(printf '%s\n' "$log" | sed -n 's/^[^ ]*[[:space:]]continuing through error: //p')
    twice='^E11000 duplicate key error collection: \(.*\) index: _id_ dup key.*'
    printf '%s\n' "$skipped" | sed "/^\$/d; /$twice/d; s/^/ERROR: /" >&2
    [ "$COVEY_MEMBERS" != 0 ] ||
        warn_of 'the dump has two versions of some documents, and only one of each is loaded, in' \
            "$(printf '%s\n' "$skipped" | sed -n "s/$twice/\1/p" | sort -u)"
}

warn_of_address() {
    [ "$member" = "127.0.0.1:$port" ] && [ "$member" != "$COVEY_MEMBER" ] || return 0
    login=
    [ "$access" = open ] || login=" -u '$(printf %s "$user" | sed "s/'/'\"'\"'/g")'"
    warn "the replica set knows its member as $member, so clients fail unless they use directConnection=true. To give it \
its address: covey exec -it $COVEY_SERVICE mongosh --port $port$login admin --eval 'c = rs.conf(); \
c.members[0].host = \"${COVEY_MEMBER:-HOST:$port}\"; rs.reconfig(c, {force: true})'"
}

load() {
    read -r _ _ _ COVEY_MEMBERS COVEY_MEMBER
    [ "$COVEY_MEMBERS" != 0 ] || COVEY_MEMBER=
    export COVEY_MEMBERS COVEY_MEMBER
    connect
    evaluate "$EMPTY" || fail 1 "$said"
    set -- --bypassDocumentValidation # a document may be older than its collection's rules
    [ "$COVEY_MEMBERS" = 0 ] || set -- "$@" --oplogReplay
    log=$(run_tool mongorestore "$@" 2>&1) ||
        fail 1 "$(printf '%s\n' "$log" | sed '/document(s) restored successfully/d' | tail -n 1)"
    clean
    report_skipped
    warn_of_address
}
