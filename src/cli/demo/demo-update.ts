// The updates that the demo emits while it runs. They are printed as JSON lines or as text.
import type { DemoNodeState } from './demo-node.ts'

export type PhaseName = 'start' | 'deposit' | 'kill' | 'restart' | 'compare'

export type DemoUpdate =
  | {
      readonly event: 'phase'
      readonly phase: PhaseName
      /** A description of the phase. */
      readonly text: string
      /** The commands that do the same manually. */
      readonly commands: readonly string[]
    }
  | ({ readonly event: 'picture' } & Picture)
  | {
      readonly event: 'result'
      readonly phase: PhaseName
      readonly text: string
      /** The figures in `text`, in machine-readable form. */
      readonly figures: Readonly<Record<string, number | string>>
    }
  | ({ readonly event: 'end'; readonly text: string } & Comparison)
  /** Emitted with `--keep`, after the last process has exited. */
  | { readonly event: 'kept'; readonly folder: string }

/** The state of the three nodes at one moment. */
export interface Picture {
  /** The time since the demo started. */
  readonly seconds: number
  /** The total of acknowledged deposits, and their rate since the previous picture. */
  readonly acknowledged: number
  readonly perSecond: number
  readonly nodes: readonly NodePicture[]
}

export interface NodePicture {
  readonly name: string
  readonly state: DemoNodeState
  readonly pid: number | null
  /** The number of partitions that the node leads, according to the node with the longest uptime. */
  readonly leads: number
  /** The sum of all balances from the node's own query, or null if the node does not respond. */
  readonly sum: number | null
}

export interface Comparison {
  /** True if no acknowledged deposit is missing or duplicated. */
  readonly ok: boolean
  readonly acknowledged: number
  /** The number of unacknowledged deposits, which may be included in the sums. */
  readonly unanswered: number
  /** For each node, the sum of all balances in its read model and of all deposits in its history. */
  readonly nodes: readonly { readonly name: string; readonly readModel: number; readonly history: number }[]
}
