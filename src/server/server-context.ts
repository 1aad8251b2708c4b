// What the routes of one control server share.
import type { NodeApi } from '../api/node-api.ts'
import type { Log } from '../core/log.ts'
import type { StallDetector } from '../core/meters/stall-detector.ts'
import type { Audit } from './access/audit.ts'
import type { Callers } from './access/callers.ts'
import type { ErrorBodyFor } from './browsers/hidden-errors.ts'
import type { Metrics } from './metrics/metrics.ts'
import type { CommandIntake } from './routes/command-intake.ts'

export interface ServerContext {
  /** Returns the attached node, or throws UNAVAILABLE if there is none yet. */
  node(): NodeApi
  /** Returns the attached node, or null if there is none yet. */
  attached(): NodeApi | null
  /** Aborted when the server closes: streams end. */
  readonly closing: AbortSignal
  /** True from the start of the stop delay: clients should take their next call to another node. */
  isDraining(): boolean
  readonly metrics: Metrics
  /** Refuses commands that waited too long because this process was stalled. */
  readonly stallWatch: Pick<StallDetector, 'refuseLate'>
  readonly intake: CommandIntake
  readonly callers: Pick<Callers, 'learn'>
  readonly audit: Audit
  /** Use it on every route that accepts restricted tickets or users. */
  readonly errorBodyFor: ErrorBodyFor
  readonly log: Log
}
