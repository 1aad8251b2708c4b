// The step that the monthly verification and a manual repair share: verify one object, and examine it if that fails.
import type { Clock } from '../../../core/clock.ts'
import type { Log } from '../../../core/log.ts'
import type { ArchivableBlocks } from '../../../store/archivable.ts'
import type { ArchiveLayout } from '../format/archive-layout.ts'
import type { IncrementRef } from '../format/increment.ts'
import type { ExaminationContext, ExaminationResult } from './examine-damage.ts'
import type { KnownDamage } from './known-damage.ts'
import { type VerifiedIncrement, verifyObject } from './verify-object.ts'

export interface VerifierContext {
  readonly location: string
  readonly clock: Clock
  readonly log: Log
  readonly blockEnds: ArchivableBlocks['ends']
  readonly known: KnownDamage
  readonly isWriter: () => boolean
  /** Lists the archive. */
  readonly open: (signal: AbortSignal) => Promise<ArchiveLayout>
  readonly closed: AbortSignal
}

export interface Visit {
  /** The last increment that was handled. */
  readonly last: number
  /** Set if the object is intact. */
  readonly verified?: VerifiedIncrement
  /** Set if the verification failed. */
  readonly examined?: ExaminationResult
}

/** Visits the object that holds the increment `at.ref`. */
export async function visitObject(
  context: VerifierContext,
  layout: ArchiveLayout,
  at: { readonly ref: IncrementRef; readonly previous: VerifiedIncrement | undefined },
  options: Pick<ExaminationContext, 'signal' | 'isPaced'>,
): Promise<Visit> {
  try {
    const verified = await verifyObject(layout, at, { ...context, ...options })
    return { last: verified.number, verified }
  } catch {
    // The examination reads the object again, and reports the error if it persists.
    options.signal.throwIfAborted()
    const examined = await context.known.examine(at.ref, options)
    return { last: Math.max(examined.last, at.ref.number), examined }
  }
}
