// The thread that strips types for other threads. See type-stripper.ts.
import { stripTypeScriptTypes } from 'node:module'
import { parentChannel } from '../threads/own-messages.ts'
import type { TypeStripper } from './type-stripper.ts'

/** Most plugins import the same aggregates. The thread exits when they have loaded, which frees this. */
const results = new Map<string, string | null>()
const resultsMax = 1000

parentChannel<TypeStripper, never>().onMessage(({ port, answers }) => {
  port.on('message', (source: string) => {
    const result = results.get(source) ?? stripped(source)
    if (results.size < resultsMax) results.set(source, result)
    port.postMessage(result)
    Atomics.add(answers, 0, 1)
    Atomics.notify(answers, 0)
  })
})

/** Returns null if Node rejects the source. The loading thread then reports the error with its location. */
function stripped(source: string): string | null {
  try {
    return stripTypeScriptTypes(source)
  } catch {
    return null
  }
}
