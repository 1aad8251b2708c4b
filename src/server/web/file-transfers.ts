// Bounds the static files that are being sent at once.
import type { FastifyReply } from 'fastify'
import type { Cancel } from '../../core/clock.ts'
import { GlynError } from '../../core/errors.ts'
import { heldOf } from '../budget/held-request.ts'
import { createCallSignal } from '../streams/call-signal.ts'

export interface FileTransfers {
  /** Waits for the request's turn. Throws OVERLOADED, or UNAVAILABLE if the client has left. */
  admit(reply: FastifyReply): Promise<void>
  release(reply: FastifyReply): void
}

export function createFileTransfers(): FileTransfers {
  const releases = new WeakMap<FastifyReply, Cancel>()
  return {
    async admit(reply) {
      const held = heldOf(reply.request.raw)
      if (held === undefined) throw new GlynError('INTERNAL', 'a request for a file is outside the budget')
      const { files } = held.connection.share
      const { promise, resolve, reject } = Promise.withResolvers<void>()
      const holder = {
        start: resolve,
        refuse: () => reject(new GlynError('OVERLOADED', 'the node is sending too many files. Retry later')),
        drop: () => held.drop(),
        stalledSinceMs: () => held.stalledSinceMs(),
      }
      const place = files.enter(held.group, holder, 1, {})
      files.resize(place, 1)
      try {
        if (place.state === 'waiting') {
          const signal = createCallSignal(reply)
          signal.throwIfAborted()
          signal.addEventListener('abort', () => reject(signal.reason))
          await promise
        }
      } catch (error) {
        files.release(place)
        throw error
      }
      held.isFile = true
      releases.set(reply, () => {
        // A route may still answer, if there was no such file.
        held.isFile = false
        files.release(place)
      })
    },
    release: reply => releases.get(reply)?.(),
  }
}
