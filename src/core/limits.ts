// The limits of the data model. Other limits are defined next to the mechanism that they bound.

export const limits = {
  /** UTF-8 bytes of an aggregate type, an aggregate id, a command type, an event type, a command id. */
  nameBytesMax: 256,
  /** UTF-8 bytes of the JSON of one command or one event. Gossip and streams carry frames of at most 4 MiB. */
  dataBytesMax: 1024 * 1024,
  /** Bytes of one entry: all events of one command. */
  entryBytesMax: 2 * 1024 * 1024,
  /** Events that one command may yield. */
  eventsPerCommandMax: 1000,
  /** The number of other aggregates in its group that one command may read or change. */
  aggregatesPerCommandMax: 100,
  /** UTF-8 bytes of the JSON of one message to queries. Signed gossip is meant for small payloads. */
  messageBytesMax: 64 * 1024,
  metadataEntriesMax: 64,
  partitionsMax: 1024,
  replicasMax: 7,
} as const

/** The defaults of a new cluster. */
export const clusterDefaults = { scope: 'default', partitions: 32 } as const
