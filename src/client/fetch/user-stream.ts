// Stops a subscription of a signed-in user when that user signs out.
import { GlynError } from '../../core/errors.ts'
import type { StreamSource } from '../subscribe-resuming.ts'
import type { UserSession } from './user-session.ts'

/**
 * Drops the connection at each change of user, with the events that it has buffered. The subscription then reconnects,
 * which fails with UNAUTHORIZED unless the user is the same.
 */
export function reconnectOnUserChange(source: StreamSource, session: UserSession): StreamSource['open'] {
  return async (from, signal, history) => {
    const connection = new AbortController()
    const drop = (): void =>
      connection.abort(new GlynError('UNAVAILABLE', 'the signed-in user may have changed'))
    const abort = (): void => connection.abort(signal.reason)
    const stopListening = session.onChange(drop)
    signal.addEventListener('abort', abort)

    function release(): void {
      stopListening()
      signal.removeEventListener('abort', abort)
    }

    function fail(error: unknown): never {
      release()
      throw connection.signal.aborted ? connection.signal.reason : error
    }

    const messages = await source.open(from, connection.signal, history).catch(fail)
    return (async function* () {
      try {
        for await (const message of messages) {
          connection.signal.throwIfAborted()
          yield message
        }
      } catch (error) {
        fail(error)
      } finally {
        release()
      }
    })()
  }
}
