// The size limits that every mesh adapter enforces.

export const meshLimits = {
  /** The maximum size of a frame on a channel. Two entries of the largest size fit. */
  frameBytesMax: 4 * 1024 * 1024,
  /** The maximum queued bytes per peer and channel. Beyond it, `send` returns false. */
  queueBytesMax: 16 * 1024 * 1024,
  /** The maximum size of a message on a topic. Signed gossip is for hints, and bulk data uses channels. */
  gossipBytesMax: 1024 * 1024,
  /** While this much gossip waits for a peer, it misses further messages. */
  gossipQueueBytesMax: 4 * 1024 * 1024,
  /** The maximum number of connections that one node relays for others. */
  relayedMax: 512,
  /** The maximum size of a record. */
  recordBytesMax: 64 * 1024,
} as const
