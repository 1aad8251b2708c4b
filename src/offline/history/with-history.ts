// Copies a history into a scratch database, and prepares the context in which checks run against it.
import { GlynError } from '../../core/errors.ts'
import { isReadModelFailure } from '../../readers/query/thread/read-model/read-model.ts'
import { type CheckContext, leftOut, type ReportProgress } from '../check/context.ts'
import { finding, plural, type ReleaseFinding, wholeHistory } from '../check/finding.ts'
import { createRedaction } from '../check/redaction.ts'
import { definitionsOf, sourceOf } from '../check/release.ts'
import { createUserCode, stallMsDefault } from '../check/user-code.ts'
import { decryptHistory, type OpenKeys } from './decrypt-history.ts'
import type { ReadHistory } from './read-history.ts'
import { ScratchHistory } from './scratch-history.ts'
import { createSpaceGuard, type DiskOf, spaceAdvice } from './scratch-space.ts'

export interface HistoryOptions {
  readonly readHistory: ReadHistory
  readonly openKeys?: OpenKeys | undefined
  /** The percentage of aggregates to check. Defaults to 100. */
  readonly samplePercent?: number | undefined
  readonly showsValues?: boolean | undefined
  /** How long one call of application code may take. */
  readonly stallMs?: number | undefined
  /** Replaces the measurement of the scratch disk. */
  readonly diskOf?: DiskOf | undefined
  /** What to do about a full scratch disk. */
  readonly spaceAdvice?: string
  readonly signal: AbortSignal
  readonly onProgress?: ReportProgress | undefined
}

/**
 * Calls `work` with one finding for each part of the history that is missing, and then removes the scratch database.
 * Throws if the history cannot be opened, or if the scratch disk is full.
 */
export async function withHistory<Result>(
  options: HistoryOptions & Pick<CheckContext, 'next' | 'old'>,
  work: (context: CheckContext, gaps: readonly ReleaseFinding[]) => Promise<Result>,
): Promise<Result> {
  const { next, old, signal, samplePercent = 100, spaceAdvice: advice = spaceAdvice } = options
  const assertSpace = createSpaceGuard(options.diskOf, advice)
  const onProgress: ReportProgress = (phase, done, total) => {
    assertSpace()
    options.onProgress?.(phase, done, total)
  }
  const history = new ScratchHistory(samplePercent)
  let keys: Awaited<ReturnType<OpenKeys>> = null
  try {
    const facts = await options.readHistory({
      into: history,
      signal,
      onProgress: (done, total) => onProgress('reading the history', done, total),
    })
    onProgress('sorting the history', 0, history.count())
    history.index(facts.cluster.cuts ?? null)
    const gaps = [...facts.gaps]
    const incomplete = gaps.length === 0 ? 0 : history.dropAfterGaps()
    if (incomplete > 0)
      gaps.push(gap(`the events of ${plural(incomplete, 'aggregate')} that follow a missing event`))
    if (history.encryptedTypes().length > 0) {
      onProgress('decrypting the history', 0, history.count())
      keys = (await options.openKeys?.(facts.cluster, signal)) ?? null
      gaps.push(...(await decryptHistory(history, { keys, facts, signal })))
    }
    const isSample = samplePercent < 100
    const rest = `the aggregates outside of the sample of ${samplePercent} %`
    if (isSample) gaps.push(leftOut({ isSample }, 'history', wholeHistory, rest))

    const parts = [next, old ?? next].flatMap(definitionsOf).flatMap(definition => definition.parts)
    const sources = [...new Map(parts.map(part => [part.hash, part])).values()].map(sourceOf)
    const context: CheckContext = {
      next,
      old,
      history,
      facts,
      isPartial: gaps.length > 0,
      isSample,
      code: createUserCode({ signal, stallMs: options.stallMs ?? stallMsDefault }),
      redaction: createRedaction(sources, { showsValues: options.showsValues === true }),
      onProgress,
    }
    return await work(context, gaps)
  } catch (error) {
    if (!isReadModelFailure(error)) throw error
    const text = `A scratch database failed: ${(error as Error).message}. ${advice}`
    throw new GlynError('EVENT_STORE_ERROR', text, { cause: error })
  } finally {
    history.close()
    await keys?.close()
  }
}

const gap = (text: string): ReleaseFinding => finding('skipped', 'history', wholeHistory, text)
