// The column list that makes each result row a StoredEvent.

/** Returns the columns for a select from `<schema>.events` with this alias. */
export const eventColumns = (alias: string): string =>
  `${alias}.partition, ${alias}.idx as "index", ${alias}.event_offset as "offset", ` +
  `${alias}.aggregate_type as "aggregateType", ${alias}.aggregate_id as "aggregateId", ${alias}.sequence, ` +
  `${alias}.type, ${alias}.version, ${alias}.data, ${alias}.metadata, ` +
  `${alias}.command_id as "commandId", ${alias}.time_ms as "timeMs"`
