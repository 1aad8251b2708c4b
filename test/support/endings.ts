// The ways in which a reader can end an async iterator. Each resolves when the iterator has confirmed the end.
import assert from 'node:assert/strict'

type Ending = (iterator: AsyncGenerator<unknown>, stop: AbortController) => Promise<unknown>

export const endings: Readonly<Record<string, Ending>> = {
  return: iterator => iterator.return(undefined),
  throw: iterator => assert.rejects(iterator.throw(new Error('enough')), { message: 'enough' }),
  dispose: async iterator => await iterator[Symbol.asyncDispose](),
  abort: async (_, stop) => stop.abort(),
}
