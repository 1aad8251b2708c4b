// Retries the events that a process failed on when a node loads its code again, since the code may have been fixed.
// Events that fail again stay on the list.

import type { ProcessesApi } from '../../api/readers/processes-api.ts'
import type { Clock } from '../../core/clock.ts'
import type { Log } from '../../core/log.ts'
import { retryDelayMs } from '../../readers/blame.ts'
import { stoppedCode } from '../../readers/dead-letters/refused-commands.ts'
import { pause } from '../../time/waiting.ts'

/** The cluster may still be starting. All attempts together take a few minutes. */
const attemptsMax = 15

/** Never rejects. */
export async function retryAfterReload(
  name: string,
  init: {
    readonly processes: Pick<ProcessesApi, 'refused' | 'retryRefused'>
    readonly clock: Clock
    readonly log: Log
    /** Aborted when the node closes. */
    readonly signal: AbortSignal
    /** An event at which the code was stopped would stall a node at every start, so only new code gets it. */
    readonly isNewCode: boolean
  },
): Promise<void> {
  const { processes, clock, log, signal, isNewCode } = init
  let retried = 0
  for (let attempt = 1; !signal.aborted; attempt += 1) {
    try {
      for (const { entry, event, code } of await processes.refused(name, { signal }))
        if (event !== undefined && (isNewCode || code !== stoppedCode))
          retried += (await processes.retryRefused(name, { of: entry }, { signal })).sent
      break
    } catch (error) {
      if (signal.aborted) return
      const text = `process ${name}: its parked events could not be retried yet: ${String(error)}`
      log.debug({ process: name, attempt }, text)
      if (attempt === attemptsMax) {
        log.warn({ process: name }, `${text}; glyn-node processes retry ${name} --all`)
        return
      }
      await pause(clock, retryDelayMs(attempt), signal)
    }
  }
  if (retried > 0)
    log.info({ process: name, told: retried }, `process ${name}: retried ${retried} parked events`)
}
