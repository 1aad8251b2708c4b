// What each error code means, for the documentation. The texts are apart from errors.ts, which browsers download.
import type { ErrorCode } from './errors.ts'

export const errorSummaries: Readonly<Record<ErrorCode, string>> = {
  INVALID_ARGUMENT: 'An argument has a value that is not allowed.',
  INVALID_CONFIGURATION: 'A setting has a value that is not allowed.',
  NON_POSITIVE_ARGUMENT: 'A number that must be positive is not.',
  UNKNOWN_AGGREGATE_TYPE: 'No aggregate of this type is loaded.',
  UNKNOWN_COMMAND: 'The aggregate has no command of this name.',
  INVALID_COMMAND: 'The data of the command does not fit its schema.',
  UNKNOWN_QUERY: 'No query of this name is loaded.',
  UNKNOWN_QUESTION: 'The query has no question of this name.',
  ENTITY_NOT_FOUND: 'The aggregate, or the thing asked for, does not exist.',
  UNAVAILABLE:
    'No majority, or no shared store, could be reached in time. Retry with the same command id and `retry`.',
  TIMEOUT: 'The deadline passed. Retry with the same command id and `retry`.',
  ACTOR_TIMEOUT: 'No longer sent; kept for programs that know it. TIMEOUT has its place.',
  OVERLOADED: 'A queue is full. Retry later with the same command id and `retry`.',
  NOT_LEADER: 'This node does not lead the partition.',
  OUTCOME_UNKNOWN:
    'Leadership was lost before the commit was known. Retry with the same command id and `retry`.',
  PEER_UNREACHABLE: 'The peer is not connected.',
  SHUTTING_DOWN: 'The node is stopping.',
  NODE_NOT_RUNNING: 'No node answers at this address.',
  UNAUTHORIZED: 'The HTTP API wants a token, and the call has none, or one that is not valid.',
  FORBIDDEN: 'The token has no right to this, or the caller is a page of another site.',
  CLUSTER_MISMATCH: 'Two clusters met, or the settings of the cluster are others.',
  MEMBER_REMOVED: 'This identity was removed from the cluster, for ever.',
  ALREADY_RUNNING: 'Another process uses this data directory.',
  INSECURE_LISTEN: 'Listening beyond loopback needs a mesh secret, and HTTP a token.',
  EVENT_STORE_ERROR: 'The store failed.',
  STORE_FORMAT: 'The database has a format that this version cannot read.',
  STORE_READ_ONLY: 'The database cannot be written.',
  STORE_FULL: 'The disk is full.',
  STORE_CORRUPT: 'The database is damaged.',
  HISTORY_TRUNCATED:
    'Events that were read before are gone: the shared store lost them, or the cluster was restored.',
  STORE_OUTDATED: 'The data directory is an older copy of what it was.',
  SEQUENCE_CONFLICT: 'The aggregate or its group has changed since it was read, or has other events there.',
  AGGREGATE_ENDED: 'The aggregate was deleted, or has ended: it takes no more commands. Use a new id.',
  OUTCOME_REMOVED:
    'This command was accepted before, and what it led to is removed. Nothing has happened now.',
  FILE_DAMAGED: 'An export or a backup is damaged or cut off.',
  IDENTITY_MISMATCH: 'The identity key and the database do not belong together.',
  TRANSACTION_FAILED: 'A transaction of the store failed.',
  TRANSACTION_ROLLED_BACK: 'A transaction of the store was rolled back.',
  PLUGIN_FAILED: 'A file of the config directory failed.',
  QUERY_FAILED: 'The query stopped, or its question threw.',
  QUERY_LAGGING:
    'The read model is still being built, or the query or the order of events has not reached the position of `after` within the deadline.',
  AGGREGATE_FAILED: 'The code of the aggregate threw.',
  AGGREGATE_QUARANTINED:
    'The history of this aggregate does not fit its file: an unknown event or version, or code that throws.',
  SUBJECT_FORGOTTEN: 'The subject was forgotten: nothing is stored for it any more.',
  KEY_UNAVAILABLE: 'The key of an event is not here, and no member that was asked has it.',
  EVENT_UNREADABLE: 'Encrypted data do not fit their key: they were changed or moved.',
  LEASE_ENDED:
    'The time for handling these events is over. They are handed out again, maybe to another program.',
  MESSAGE_TOO_LARGE: 'A command or its events exceed the size limit.',
  INTERNAL: 'A mistake of ours. Please report it.',
}
