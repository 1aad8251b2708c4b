// Makes `after: 'now'` work against nodes up to 0.4.0, which accept only position tokens.
import { isRefusalOf } from '../core/foreign-texts/older-releases.ts'

interface AfterOptions {
  readonly after?: string
  readonly timeoutMs?: number
  readonly signal?: AbortSignal
}

/** Wraps a question. If the node refuses `now`, the client fetches the heads itself and asks again. */
export function withAfterNow<Parameters, Options extends AfterOptions, Answer>(
  ask: (name: string, question: string, parameters: Parameters, options?: Options) => Promise<Answer>,
  heads: (options: Omit<AfterOptions, 'after'>) => Promise<string>,
): typeof ask {
  return async (name, question, parameters, options) => {
    try {
      return await ask(name, question, parameters, options)
    } catch (error) {
      if (options?.after !== 'now' || !isRefusalOf(error, 'afterNow')) throw error
      const { timeoutMs, signal } = options
      const after = await heads({ ...(timeoutMs && { timeoutMs }), ...(signal && { signal }) })
      return await ask(name, question, parameters, { ...options, after })
    }
  }
}
