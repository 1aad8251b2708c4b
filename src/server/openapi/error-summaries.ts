// Explains each error code, for the OpenAPI document and docs/reference/errors.md. The texts are not in errors.ts, because browsers
// download that file.
import type { ErrorCode } from '../../core/errors.ts'

export interface ErrorSummary {
  readonly meaning: string
  /** What the caller or the operator should do. */
  readonly action: string
  /** A Markdown link to more help, relative to the `docs` folder. */
  readonly see?: string
}

export const errorSummaries: Readonly<Record<ErrorCode, ErrorSummary>> = {
  INVALID_ARGUMENT: {
    meaning: 'An argument is invalid.',
    action: 'Correct the argument that the message names.',
  },
  INVALID_CONFIGURATION: {
    meaning: 'A setting is invalid.',
    action: 'Correct the setting that the message names.',
    see: '[Settings](settings.md)',
  },
  NON_POSITIVE_ARGUMENT: {
    meaning: 'An argument, such as a timeout or a limit, is not a positive integer.',
    action: 'Pass an integer of 1 or more.',
  },
  UNKNOWN_AGGREGATE_TYPE: {
    meaning:
      "The node has not loaded an aggregate of this type. The status is 503 while an aggregate's file does not load.",
    action:
      'Check the spelling, and deploy the aggregate to every node. Services with different aggregates need separate clusters.',
    see: '[Deploying new code](../operate/deploying.md)',
  },
  UNKNOWN_COMMAND: {
    meaning: 'The aggregate has no command of this name.',
    action: 'Use one of the commands that the message lists.',
  },
  INVALID_COMMAND: {
    meaning: 'The data of the command does not match its schema.',
    action: 'Correct the fields that the message names.',
  },
  UNKNOWN_QUERY: {
    meaning: 'The node has not loaded a query of this name.',
    action: 'Check the spelling. `glyn-node queries` lists the queries.',
  },
  UNKNOWN_QUESTION: {
    meaning: 'The query has no question of this name.',
    action: 'Use one of the questions that the message lists.',
  },
  ENTITY_NOT_FOUND: {
    meaning: 'The aggregate has no events, or a consumer, member or other item does not exist.',
    action: 'Check the type, the id or the name.',
  },
  UNAVAILABLE: {
    meaning:
      'The call needs a quorum, the database or another resource that is not available now. After `stop-writes`, `details.isWriteStop` is true.',
    action: 'Retry. If the error persists, run `glyn-node status`.',
    see: '[Loss of quorum](../runbooks/quorum-loss.md)',
  },
  TIMEOUT: {
    meaning: 'The call did not finish within its timeout.',
    action: 'Retry. If the error persists, run `glyn-node status`, or raise the timeout.',
  },
  ACTOR_TIMEOUT: {
    meaning: 'Nodes do not send this code. It is reserved for compatibility.',
    action: 'Treat it like `TIMEOUT`.',
  },
  OVERLOADED: {
    meaning:
      'A command would wait past its timeout, a queue on the node is full, or a signed-in user has reached a limit.',
    action: 'Retry with exponential backoff, and make fewer calls at once.',
  },
  NOT_LEADER: {
    meaning: 'The node is not the leader of the partition.',
    action: 'Retry on any node.',
  },
  OUTCOME_UNKNOWN: {
    meaning:
      'The leader changed or failed before it knew whether the command was committed, or a retry exceeded the time limit of its code.',
    action: 'Retry with the same command id to get the outcome.',
  },
  PEER_UNREACHABLE: {
    meaning: 'A member cannot be reached.',
    action: 'Retry. If the error persists, check the address, the network and the cluster secret.',
    see: '[Troubleshooting](../runbooks/troubleshooting.md#members-cannot-reach-each-other)',
  },
  SHUTTING_DOWN: {
    meaning: 'The node is stopping, or the client is closed.',
    action: 'Retry on another node, or with a new client.',
  },
  NODE_NOT_RUNNING: {
    meaning: 'No node is listening at this socket or URL.',
    action: 'Start the node, or correct `--data-dir` or `--url`.',
  },
  UNAUTHORIZED: {
    meaning: 'The access token or JWT is missing, invalid or expired, or the socket belongs to another user.',
    action: 'Send a valid access token or JWT. For the socket, run as the same user as the node.',
    see: '[Authentication](../connect/http.md#authentication)',
  },
  FORBIDDEN: {
    meaning: 'The caller lacks a permission, or the request comes from a page of another origin.',
    action:
      'Add the permission to the access token or to `config/users.ts`, or allow the origin with `--http-origin` or in that file.',
    see: '[Access control](../operate/access-tokens.md)',
  },
  CLUSTER_MISMATCH: {
    meaning:
      'A node, store or backup belongs to another cluster, or a setting differs from that of the cluster.',
    action: 'Use the settings, data directory and store of the intended cluster.',
  },
  MEMBER_REMOVED: {
    meaning: 'The node was permanently removed from its cluster.',
    action: 'To join again, start it with an empty data directory and `--bootstrap`.',
  },
  ALREADY_RUNNING: {
    meaning: 'Another process uses the data directory.',
    action: 'Stop that process, or choose another `--data-dir`.',
  },
  INSECURE_LISTEN: {
    meaning:
      'The node would listen beyond loopback, or for WebSockets, without a cluster secret or an HTTP access token. Or `createNode` has `http` without a token.',
    action: 'Set `--secret-file`, `--http-token-file` or `http.token`.',
    see: '[Security](../operate/security.md)',
  },
  EVENT_STORE_ERROR: {
    meaning: 'The store failed for a reason that has no code of its own.',
    action: 'Read the log of the node, and check its disk or database.',
  },
  STORE_FORMAT: {
    meaning: 'The database was written by a newer release or by another program.',
    action: 'Install the newer release, or correct the location of the store.',
    see: '[Upgrading](../operate/upgrading.md#roll-back)',
  },
  STORE_READ_ONLY: {
    meaning: 'The database cannot be written.',
    action: 'Check the file permissions. With PostgreSQL, check the privileges, and connect to the primary.',
  },
  STORE_FULL: {
    meaning: 'The disk is full.',
    action: 'Free disk space, or enlarge the disk.',
    see: '[Disk full](../runbooks/node-and-disk-faults.md#disk-full-failing-or-slow)',
  },
  STORE_CORRUPT: {
    meaning: 'The database is damaged.',
    action: 'Replace the node if other replicas are intact. Otherwise, restore the cluster.',
    see: '[Data directory faults](../runbooks/data-directory.md)',
  },
  HISTORY_TRUNCATED: {
    meaning:
      'Events that were read earlier are gone, because the cluster was restored or recovered. Or a regrouping has changed the position.',
    action:
      'Rebuild what you derived from these events, and subscribe again from a position that still exists.',
    see: '[After a restore or a recovery](../connect/subscriptions.md#after-a-restore-or-a-recovery)',
  },
  STORE_OUTDATED: {
    meaning: 'The data directory is stale: it was reset to an earlier state.',
    action: 'Do not start the node on this copy. Follow the advice in the message.',
    see: '[A stale data directory](../runbooks/data-directory.md#a-stale-data-directory)',
  },
  SEQUENCE_CONFLICT: {
    meaning:
      'The aggregate or its group has changed since it was read, an instance to end has restarted, or an import conflicts with stored events.',
    action: 'Read the aggregate again, and send a new command if it still applies.',
    see: '[Expected sequence](../build/commands.md#expected-sequence)',
  },
  AGGREGATE_ENDED: {
    meaning: 'The aggregate was deleted or has ended, and accepts no more commands.',
    action: 'Use a new aggregate id.',
    see: '[Retention](../build/retention.md#after-a-removal)',
  },
  COMMAND_ID_REUSED: {
    meaning:
      'The aggregate has already decided this command id with another command or other data. This command was not executed. `details.wasAccepted` says whether the first one took effect.',
    action: 'Give a new command its own id, and send a retry unchanged.',
    see: '[Commands](../build/commands.md#retry)',
  },
  OUTCOME_REMOVED: {
    meaning:
      'The command was accepted earlier, and its events have since been removed. This retry had no effect.',
    action: 'Treat the command as accepted. Do not resend it with a new id.',
    see: '[Retention](../build/retention.md#after-a-removal)',
  },
  FILE_DAMAGED: {
    meaning: 'An export, a backup or an object in the archive is damaged or truncated.',
    action: 'Use an intact copy. For the archive of a running cluster, run `glyn-node archive repair`.',
    see: '[Restore from a damaged archive](../runbooks/restore.md#restore-from-a-damaged-archive)',
  },
  IDENTITY_MISMATCH: {
    meaning:
      'The identity key and the database in the data directory do not belong together, one is missing, or another process runs with the same identity.',
    action: 'Put back the matching files, or replace the node. Of two processes, run only the original.',
    see: '[Replace a node](../runbooks/node-and-disk-faults.md#replace-a-node)',
  },
  TRANSACTION_FAILED: {
    meaning:
      'PostgreSQL aborted a transaction repeatedly, or a replicated store was asked for several appends in one transaction.',
    action:
      'Look for conflicting transactions in the database. On a replicated store, make one append per transaction.',
  },
  TRANSACTION_ROLLED_BACK: {
    meaning: 'An append or a statement in a transaction failed, so nothing was written.',
    action: 'Fix the cause that the message names, and repeat the whole transaction.',
  },
  PLUGIN_FAILED: {
    meaning: 'A file in the config directory failed to load or to run.',
    action: 'Fix the file that the message names. `glyn-node doctor` checks all files.',
  },
  QUERY_FAILED: {
    meaning:
      "The query has stopped, the code of the question threw, or the query has failed on or parked the caller's own write.",
    action: 'Fix the query file. `glyn-node queries` shows the last error.',
    see: '[Failed events](../runbooks/failed-events.md#queries)',
  },
  QUERY_LAGGING: {
    meaning:
      'The read model is still being built, or rebuilt after an erasure that the node has missed, or the query or the global order did not reach `after` in time.',
    action: 'Retry, on another node if possible. `glyn-node queries` shows the lag.',
    see: '[While a read model is built](../build/query-rebuilds.md#while-a-read-model-is-built)',
  },
  AGGREGATE_FAILED: {
    meaning: 'The code of the aggregate threw, returned an invalid result, or exceeded its time limit.',
    action: 'Fix the code, and deploy it.',
    see: '[Deploying new code](../operate/deploying.md)',
  },
  AGGREGATE_QUARANTINED: {
    meaning: 'The code of the aggregate cannot read its history, or a restore has lost some of its events.',
    action:
      'Run `glyn-node explain <type> <id>` for the reason. Deploy code that can read the event, or accept the loss.',
    see: '[Quarantine](../build/event-versions.md#quarantine-the-history-does-not-match-the-code)',
  },
  SUBJECT_FORGOTTEN: {
    meaning: 'The subject was forgotten, so no new data can be stored for it.',
    action: 'If the person returns, use a new subject.',
    see: '[Erasing personal data](../build/erasure.md#forget-a-subject)',
  },
  KEY_UNAVAILABLE: {
    meaning: 'No reachable member has the key of an encrypted event.',
    action: 'Start the members that are down, and retry.',
    see: '[Lost keys](../operate/encryption-keys.md#lost-keys)',
  },
  EVENT_UNREADABLE: {
    meaning: 'An encrypted event cannot be decrypted, because its stored data was changed or moved.',
    action:
      'Read the event on another replica. If it is intact there, replace this node. Otherwise, restore the cluster.',
  },
  LEASE_ENDED: {
    meaning:
      'The lease has expired, or the leader has changed. Its events are redelivered, possibly to another client.',
    action: 'Pull again. For long work, call `extend` or raise `leaseMs`.',
    see: '[Order and leases](../connect/consumers.md#order-and-leases)',
  },
  MESSAGE_TOO_LARGE: {
    meaning: 'A command, its events, a message or a request exceeds a size limit.',
    action: 'Split the data, or store it elsewhere and send a reference.',
    see: '[Limits](limits.md#limits)',
  },
  INTERNAL: {
    meaning: 'An unexpected error occurred, or a newer node sent a code that this release does not know.',
    action:
      'Read the message and the log of the node. If they point to a bug in glyn-node, please report it.',
  },
}
