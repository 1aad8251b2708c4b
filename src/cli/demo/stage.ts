// The context that the demo's phases share: the nodes, the clock and the reporter.

import type { DemoNode } from './demo-node.ts'
import type { DemoUpdate, PhaseName } from './demo-update.ts'
import { pause } from './within.ts'

/** The earliest end of each phase, as a fraction of the demo's duration. */
const endOf = { deposit: 0.45, kill: 0.65, restart: 0.9 } as const
/** The minimum fraction that each phase lingers, even if the demo is running late. */
const shareMin = 0.1

export interface DemoOptions {
  /** A folder that only the demo uses. */
  readonly folder: string
  /** The approximate duration in seconds. Waiting for the nodes can extend it. */
  readonly length: number
  /** The rate of deposits. */
  readonly perSecond: number
  /** Aborts the demo immediately. The signal's reason is thrown. */
  readonly signal: AbortSignal
  readonly report: (update: DemoUpdate) => Promise<void>
}

export interface Stage extends DemoOptions {
  readonly nodes: readonly DemoNode[]
  /** Returns the time since the demo started. */
  seconds(): number
  result(phase: PhaseName, text: string, figures: Readonly<Record<string, number | string>>): Promise<void>
  /** Waits until the phase's time is over. */
  linger(phase: keyof typeof endOf): Promise<void>
}

export function createStage(nodes: readonly DemoNode[], options: DemoOptions): Stage {
  const startedAt = performance.now()
  const seconds = (): number => (performance.now() - startedAt) / 1000
  return {
    ...options,
    nodes,
    seconds,
    result: (phase, text, figures) => options.report({ event: 'result', phase, text, figures }),
    async linger(phase) {
      const left = Math.max(endOf[phase] * options.length - seconds(), shareMin * options.length)
      await pause(left * 1000, options.signal)
    },
  }
}
