// Replays runs on a thread that has the workflow's file, as a node does. The function is asynchronous, so only the end of its
// thread can stop an endless loop. Whatever it prints is discarded.
import { GlynError, messageOf } from '../../../core/errors.ts'
import type { EventEnvelope } from '../../../core/events/event.ts'
import { silentLog } from '../../../core/log.ts'
import { systemClock } from '../../../platform/system-clock.ts'
import type { CodePart } from '../../../plugin/plugin-parts.ts'
import { createHandlerThread } from '../../../readers/handler/handler-thread.ts'
import type { RecordedRun, TaskResults } from '../../../readers/process/workflow/run-tasks.ts'
import type { Definition } from '../release.ts'
import { CodeStalled, stallMsDefault, type UserCode } from '../user-code.ts'

export interface ReplayThread extends AsyncDisposable {
  /** Returns why this code would stop the run, or null if the run fits. Throws {@link CodeStalled}. */
  judge(run: RecordedRun): Promise<string | null>
}

/** The thread starts with the first run. */
export function createReplayThread(code: UserCode, { name, parts }: Definition<unknown>): ReplayThread {
  const { file, hash } = parts[0] as CodePart
  const thread = createHandlerThread({
    plugin: { file, contentHash: hash },
    kind: 'workflow',
    clock: systemClock,
    log: silentLog,
    read: () => Promise.reject(new GlynError('INTERNAL', 'a replay calls no step')),
    onLoaded() {},
    onSent() {},
  })
  const call = {
    event: { id: name } as EventEnvelope,
    attempt: 1,
    idempotencyKey: '',
    timeoutMs: stallMsDefault,
  }
  const { signal } = new AbortController()
  let started: Promise<void> | undefined

  return {
    async judge(run) {
      started ??= thread.start()
      await started
      if (thread.state() === 'failed')
        throw new GlynError(
          'PLUGIN_FAILED',
          `workflow ${name} cannot be replayed: ${thread.lastError()?.message}`,
        )
      let reasons: unknown
      const failure = await code.attempt(async () => {
        reasons = await thread.call({ ...call, run: { type: 'judge', runs: [run] } }, signal)
      })
      if (failure === null) return (reasons as TaskResults['judge'])[0] ?? null
      if (failure.error instanceof CodeStalled)
        throw new CodeStalled(`${failure.error.message} at run ${run.id}`)
      return messageOf(failure.error)
    },
    [Symbol.asyncDispose]: () => thread.close(),
  }
}
