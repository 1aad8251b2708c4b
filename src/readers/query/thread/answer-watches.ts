// Runs watched questions one after the other, for a limited time. Only changed answers leave the query's thread.
import { hash } from 'node:crypto'
import { type ErrorBody, GlynError, toErrorBody } from '../../../core/errors.ts'
import type { ReadModel } from './read-model.ts'

/** The parameters of a request of the kind `watch`. */
export type WatchSlice = {
  /** No further question starts after this time. The first one always runs. */
  readonly budgetMs: number
  /** The maximum size of one answer. No further question starts once the changed answers reach it together. */
  readonly bytesMax: number
  /** `parameters` is JSON text. `hash` identifies the previous answer, and is empty if there is none. */
  readonly questions: readonly (readonly [question: string, parameters: string, hash: string])[]
}

/** Null means that the answer has not changed. */
export type WatchResult =
  | { readonly json: string; readonly hash: string }
  | { readonly error: ErrorBody }
  | null

export interface WatchSliceReply {
  /** The checkpoints of the read model while the questions ran. */
  readonly positions: readonly (readonly [partition: number, index: number])[]
  readonly tookMs: number
  /** One result for each question that has run, in order. */
  readonly results: readonly WatchResult[]
}

export interface AnswerWatchesInit {
  readonly name: string
  readonly answerBytesMax: number
  model(): ReadModel | undefined
  now(): number
  /** Returns the answer as JSON. */
  answer(question: string, parameters: unknown): Promise<string>
  /** Handles the failure of one question, and returns the error for its watchers. */
  onError(question: string, error: unknown): unknown
}

/** The caller must not apply a batch until this has settled, or the positions would not describe the answers. */
export async function answerWatches(init: AnswerWatchesInit, slice: WatchSlice): Promise<WatchSliceReply> {
  const model = init.model()
  const positions = [...(model?.positions ?? [])]
  const bytesMax = Math.min(slice.bytesMax, init.answerBytesMax)
  const startedMs = init.now()
  const results: WatchResult[] = []
  let changedBytes = 0

  async function run(question: string, parameters: string, before: string): Promise<WatchResult> {
    const json = await init.answer(question, JSON.parse(parameters))
    const digest = hash('sha256', json, 'base64')
    if (digest === before) return null
    const bytes = Buffer.byteLength(json)
    if (bytes > bytesMax) {
      const text = `query ${init.name}: the watched answer to ${question} has ${bytes} bytes; allowed: ${bytesMax}. Watch a smaller part of the data`
      throw new GlynError('QUERY_FAILED', text, { details: { bytes, allowed: bytesMax } })
    }
    changedBytes += bytes
    return { json, hash: digest }
  }

  for (const [question, parameters, before] of slice.questions) {
    try {
      results.push(await run(question, parameters, before))
    } catch (error) {
      results.push({ error: toErrorBody(init.onError(question, error)) })
    }
    if (model === undefined || init.model() !== model)
      throw new GlynError('UNAVAILABLE', `the read model of query ${init.name} is being reopened`)
    if (init.now() - startedMs >= slice.budgetMs || changedBytes >= bytesMax) break
  }
  return { positions, tookMs: init.now() - startedMs, results }
}
