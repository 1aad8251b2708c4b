// The form of a sample application and of its workload.
import type { AnyAggregate, AnyProcess, AnyQuery } from '../../src/testing/index.ts'
import type { Dice } from '../../src/testing/simulator/world/seeded-random.ts'

export interface Call {
  readonly aggregate: { readonly type: string; readonly id: string }
  readonly command: { readonly type: string; readonly data: unknown }
  readonly metadata: Readonly<Record<string, string>>
}

/** One client sends the calls, each after the outcome of the previous one. */
export type Step = Call | { readonly waitMinutes: number }

export interface Application {
  readonly aggregates: readonly AnyAggregate[]
  /** Each query answers `all` with its whole read model. */
  readonly queries: readonly AnyQuery[]
  readonly processes: readonly AnyProcess[]
  /** The client waits before each call that depends on a process manager, so the workload has one right result. */
  round(dice: Dice, round: number): Iterable<Step>
}

export const call = (
  { type }: AnyAggregate,
  id: string,
  command: string,
  data: unknown = {},
  metadata: Call['metadata'] = {},
): Call => ({ aggregate: { type, id }, command: { type: command, data }, metadata })
