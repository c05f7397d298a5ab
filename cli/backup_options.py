"""The flags of a service's scheduled backups, and of its standby."""

from covey.parse.labelled_options import BACKUP, BACKUP_COMMAND, BACKUP_DATABASE, STANDBY

from .option_rows import SingleOption
from .options import ParsedType

BACKUP_OPTIONS = (
    SingleOption(
        "--backup",
        ParsedType("settings", BACKUP.checked),
        "Back up the named local volumes on this cron schedule, as in '30 2 * * * keep-daily=7 keep-weekly=4'. Also: "
        "keep-last, -hourly, -monthly and -yearly, zone=Europe/Berlin, time-limit=6h, shrink-guard=off, "
        "check-data=off, dump-covers=/PATH for the volumes that a dump replaces, and data=external for dumps of data "
        "that outlives the task without a named volume. default ends the service's own schedule, and "
        "none disables backups. [default: the cluster's --volume-backup]",
    ),
    SingleOption(
        "--backup-database",
        ParsedType("kind", BACKUP_DATABASE.checked),
        "Save a dump of the database, since a copy of its files may be unusable: postgres, mariadb, mongodb, redis or "
        "sqlite:PATH. Other files in its volumes are saved too. none saves only files.",
    ),
    SingleOption(
        "--backup-command",
        ParsedType("command", BACKUP_COMMAND.checked),
        "For other databases: save what this command prints in the running task, and not the volumes: "
        "'mysqldump shop'. none saves the volumes again.",
    ),
    SingleOption(
        "--standby",
        ParsedType("interval", STANDBY.checked),
        "Keep a copy of the named local volumes on another node, and update it at this interval: on (10s), a "
        "duration, or off. Both nodes need Btrfs. [default: off]",
    ),
)
