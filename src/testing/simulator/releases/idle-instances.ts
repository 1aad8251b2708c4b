// An operator that migrates idle instances, as `glyn-node processes migrate` does: at times during the faults, and once
// after them. When that last call has succeeded, no running instance may have an older version.
import type { GlynNode } from '../../../api/glyn-node.ts'
import { versionOf } from '../../../readers/process/define-migrations.ts'
import type { InstanceState } from '../../../readers/process/instance-state.ts'
import { instanceType } from '../../../readers/process/process-aggregate.ts'
import { type CommitOracle, hasEnded } from '../checks/commit-oracle.ts'
import { createOperator, type OperatorInit } from '../clients/operator.ts'
import type { ProcessRelease } from './releases.ts'

/** The pauses are long, so that most instances are still migrated by an event or a timer. */
const pauseMsMax = 10_000
const timeoutMs = 3000

export interface IdleMigrations {
  start(isOver: () => boolean): void
  /** Call it when the last release is active. */
  finish(): Promise<void>
}

export function createIdleMigrations(
  init: OperatorInit & {
    /** The last release, or an empty list if the run has only one. */
    readonly processes: ProcessRelease
    readonly oracle: () => CommitOracle
  },
): IdleMigrations {
  const { processes, dice } = init
  const operator = createOperator(init)
  const what = 'migrating the idle instances'

  async function migrateAll(api: GlynNode): Promise<string | null> {
    for (const { name } of processes) {
      let after: string | null = null
      do {
        const page = await api.processes.migrateInstances(name, {
          timeoutMs,
          ...(after !== null && { after }),
        })
        const [failure] = page.failed
        if (failure !== undefined) return `${name}/${failure.instance}: ${failure.message}`
        after = page.next
      } while (after !== null)
    }
    return null
  }

  async function repeat(isOver: () => boolean): Promise<void> {
    while (!isOver()) {
      await operator.pause(dice.between(0, pauseMsMax))
      if (!isOver()) await operator.attempt(what, migrateAll)
    }
  }

  return {
    start(isOver) {
      if (processes.length > 0) void repeat(isOver)
    },
    async finish() {
      if (processes.length === 0) return
      await operator.until(what, migrateAll)
      for (const history of init.oracle().aggregates()) {
        const process = processes.find(({ name }) => instanceType(name) === history.key.type)
        const instance = history.states.at(-1) as InstanceState
        if (process === undefined || hasEnded(history) || instance.ended) continue
        if (versionOf(instance) !== versionOf(process))
          init.violated(
            `after ${what}, ${process.name}/${history.key.id} is at version ${versionOf(instance)}`,
          )
      }
    },
  }
}
