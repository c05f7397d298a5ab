# shellcheck shell=bash
# The functions in the shell of a section. $CLUSTER is the name of its dev cluster.

# dev kill w2, dev start w2
dev() { covey dev "$1" --name "$CLUSTER" "${@:2}"; }

# ssh [root@]NODE COMMAND...: in the node's network and with its coveyd, but with this machine's files.
ssh() { dev exec "${1#*@}" -- bash -c "${*:2}"; }

# await PATTERN COMMAND...: until the command prints a line that matches. The section's timeout bounds it.
await() { until "${@:2}" 2>&1 | grep -E -- "$1"; do sleep 0.5; done; }

# A client outside the cluster. Every name in example.com leads to m1, and the CA of the routes is trusted.
curl() {
    case "$*" in
    *//localhost* | *.localhost* | *//127.0.0.1*) command curl --no-progress-meter "$@" ;;
    *example.com*)
        covey route ca >"$HOME/routes-root.pem"
        dev exec outside -- curl --no-progress-meter --connect-to ::10.77.1.1: --cacert "$HOME/routes-root.pem" "$@"
        ;;
    *) dev exec outside -- curl --no-progress-meter "$@" ;;
    esac
}
