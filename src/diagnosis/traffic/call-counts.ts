// Counts the outcomes of a node's calls and the durations of its commands. Recording a call costs only a few additions.
import type { CommandCounts, SystemStats } from '../../api/status/inspection.ts'
import type { Outcome } from '../../core/aggregate/outcome.ts'
import { isGlynError } from '../../core/errors.ts'
import { durationsMs } from '../../core/meters/timings.ts'

export interface CallCounts {
  /** Records a command that finished after `ms` milliseconds. */
  command(end: { readonly outcome: Outcome } | { readonly error: unknown }, ms: number): void
  /** Counts the outcome of a query call, and passes its result or error through. */
  question<Answer>(call: Promise<Answer>): Promise<Answer>
  commands(): Omit<CommandCounts, 'pending'>
  questions(): Pick<SystemStats['queries'], 'answered' | 'failed'>
}

export function createCallCounts(): CallCounts {
  const commands = { accepted: 0, replayed: 0, rejected: 0, failed: 0 }
  const errors: Record<string, number> = {}
  const questions = { answered: 0, failed: 0 }
  const durations = new Array<number>(durationsMs.length + 1).fill(0)
  let sumMs = 0

  function recordDuration(ms: number): void {
    let bucket = 0
    while (bucket < durationsMs.length && ms > (durationsMs[bucket] ?? 0)) bucket += 1
    durations[bucket] = (durations[bucket] ?? 0) + 1
    sumMs += ms
  }

  return {
    command(end, ms) {
      recordDuration(ms)
      if ('error' in end) {
        const code = isGlynError(end.error) ? end.error.code : 'INTERNAL'
        commands.failed += 1
        errors[code] = (errors[code] ?? 0) + 1
      } else if (end.outcome.type === 'rejected') commands.rejected += 1
      else if (end.outcome.replayed) commands.replayed += 1
      else commands.accepted += 1
    },
    async question(call) {
      try {
        const answer = await call
        questions.answered += 1
        return answer
      } catch (error) {
        questions.failed += 1
        throw error
      }
    },
    commands: () => ({
      ...commands,
      errors: { ...errors },
      durations: {
        sumMs,
        counts: durations.map((count, bucket) => ({ maxMs: durationsMs[bucket] ?? null, count })),
      },
    }),
    questions: () => ({ ...questions }),
  }
}
