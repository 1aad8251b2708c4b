// Bounds the static files that are being sent at once.
import type { FastifyReply } from 'fastify'
import { GlynError } from '../../core/errors.ts'
import { cutResponse } from '../client-stream.ts'

/** Each transfer holds an open file and about 128 KiB. */
const transfersMax = 512
/** At the bound, a transfer whose client has read nothing for this long gives way to a new one. */
const stalledMs = 2000

export interface FileTransfers {
  /** Throws OVERLOADED. */
  admit(reply: FastifyReply): void
  /** The client has taken a chunk. */
  progress(reply: FastifyReply): void
  release(reply: FastifyReply): void
}

export function createFileTransfers(): FileTransfers {
  /** When each transfer last made progress, the longest-stalled first. */
  const transfers = new Map<FastifyReply, number>()
  return {
    admit(reply) {
      const [[oldest, progressMs] = [reply, 0]] = transfers
      if (transfers.size >= transfersMax) {
        if (performance.now() - progressMs < stalledMs)
          throw new GlynError('OVERLOADED', `the node is sending ${transfersMax} files. Retry in a second`)
        transfers.delete(oldest)
        cutResponse(oldest.raw)
      }
      transfers.set(reply, performance.now())
    },
    progress(reply) {
      if (transfers.delete(reply)) transfers.set(reply, performance.now())
    },
    release: reply => void transfers.delete(reply),
  }
}
