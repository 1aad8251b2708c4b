// What a node reports about the connections to its mesh listeners that have not completed their handshake.

/** Why a node closes such a connection: there are too many, it has sent too much, or it has taken too long. */
export const handshakeBounds = ['connections', 'bytes', 'time'] as const
export type HandshakeBound = (typeof handshakeBounds)[number]

export interface HandshakeCounts {
  readonly pending: number
  /** Since the node started. */
  readonly dropped: Readonly<Record<HandshakeBound, number>>
}

export const noHandshakes: HandshakeCounts = { pending: 0, dropped: { connections: 0, bytes: 0, time: 0 } }
