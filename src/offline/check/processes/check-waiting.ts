// Checks what process managers have already decided, but not yet done: their waiting timers and their unsent commands.
import type { AnyProcess } from '../../../readers/process/define-process.ts'
import type { InstanceTimer } from '../../../readers/process/instance-timers.ts'
import {
  type InstanceState,
  processAggregate,
  type Reacted,
} from '../../../readers/process/process-aggregate.ts'
import { nameWhenSet } from '../../../readers/process/timer-names.ts'
import { refusalOf, type SentCommand } from '../command-refusal.ts'
import { type CheckContext, eventAt } from '../context.ts'
import { finding, plural, type ReleaseFinding, Tally } from '../finding.ts'
import type { Definition } from '../release.ts'
import { createMigrationCheck, firstFieldsOf } from './check-migrations.ts'
import type { RunningInstances } from './running-instances.ts'
import { visitStoredInstances } from './stored-instances.ts'

type Waiting = 'waiting timer' | 'pending command'

/** Timers are checked as the migrations leave them. `running` receives the instances that have not ended. */
export async function checkWaiting(
  context: CheckContext,
  process: Definition<AnyProcess>,
  running?: RunningInstances,
): Promise<readonly ReleaseFinding[]> {
  const { next, old, history, redaction } = context
  const migrations = createMigrationCheck(context, process)
  const sentThrough = history.checkpoints.sentThrough(process.storedName)
  const aggregate = processAggregate(process.definition, {
    firstFields: firstFieldsOf(context, process.definition),
  })
  const counts: Record<Waiting, number> = { 'waiting timer': 0, 'pending command': 0 }
  const refused = new Map<
    string,
    { readonly what: Waiting; readonly text: string; readonly isNew: boolean; readonly tally: Tally }
  >()
  const throwing = new Tally()
  /** Changed aggregates that have no command schemas. */
  const unverifiable = new Set<string>()

  function checkSends(
    what: Waiting,
    id: string,
    sends: readonly SentCommand[],
    { isFromMigration = false } = {},
  ): void {
    for (const sent of sends) {
      const target = next.aggregates.get(sent.aggregate.type)
      if (
        target !== undefined &&
        target.definition.commands === undefined &&
        target.hash !== old?.aggregates.get(target.name)?.hash
      )
        unverifiable.add(target.name)
      const refusal = refusalOf(next, sent, redaction)
      if (refusal === null) continue
      const isNew = old === null || isFromMigration || refusalOf(old, sent, redaction) === null
      const key = JSON.stringify([what, sent.aggregate.type, sent.command.type, isNew])
      const group = refused.getOrInsertComputed(key, () => ({
        what,
        text: `${sent.command.type}, ${refusal}`,
        isNew,
        tally: new Tally(),
      }))
      group.tally.add(() => id)
    }
  }

  /** A timer with `again()` stores no commands. The new code decides them from the stored state. */
  function fire(
    id: string,
    instance: InstanceState,
    name: string,
    timer: InstanceTimer,
  ): readonly SentCommand[] {
    const { setBy, again } = timer
    const event = again && eventAt(context, next, again)
    if (event === undefined) return []
    try {
      const command = { type: 'Fire', data: { name: nameWhenSet(timer, name, setBy), setBy, event } }
      const { data } = aggregate.handle(structuredClone(instance), command) as { readonly data?: Reacted }
      return data?.sends ?? []
    } catch (error) {
      throwing.add(() => `${name} of the instance ${id}: ${redaction.error(error)}`)
      return []
    }
  }

  await visitStoredInstances(context, process.storedName, {
    onStep(step, { aggregateId, partition, index }, instance) {
      running?.noteStoredStep(aggregateId, step, instance)
      if (step.sends === undefined || index <= (sentThrough.get(partition) ?? 0)) return
      counts['pending command'] += step.sends.length
      checkSends('pending command', aggregateId, step.sends)
    },
    onInstance(id, stored) {
      const instance = migrations.load(id, stored)
      if (instance === null || instance.ended) return
      running?.add(id, stored)
      const storedSends = new Set(Object.values(stored.timers).map(({ sends }) => sends))
      for (const [name, timer] of Object.entries(instance.timers)) {
        counts['waiting timer'] += 1
        checkSends('waiting timer', id, timer.sends, { isFromMigration: !storedSends.has(timer.sends) })
        checkSends('waiting timer', id, fire(id, instance, name, timer))
      }
    },
  })

  const findings = [...refused.values()].map(({ what, text, isNew, tally: { count, example } }) => {
    const verb = what === 'pending command' ? ['is', 'are'] : ['sends', 'send']
    const all = `${plural(count, what)} ${verb[count === 1 ? 0 : 1]} the command ${text}, for example in the instance ${example}`
    return isNew
      ? finding(
          'failed',
          'commands',
          process,
          all,
          'Keep accepting the old form of the command until nothing waits with it.',
        )
      : finding('warning', 'commands', process, `${all}; the old code refuses it too`)
  })
  if (throwing.count > 0) {
    const text = `react throws for ${plural(throwing.count, 'waiting timer')}, for example for ${throwing.example}`
    findings.push(
      finding(
        'failed',
        'process',
        process,
        text,
        'The new code must work with the states that the old code has stored.',
      ),
    )
  }
  for (const target of unverifiable)
    findings.push(
      finding(
        'skipped',
        'commands',
        process,
        `its waiting commands for ${target}, which has no \`commands\` schemas`,
        `Declare \`commands\` in ${target}.`,
      ),
    )
  if (findings.length > 0) return [...migrations.findings(), ...findings]
  const checked = Object.entries(counts).map(([what, count]) => plural(count, what))
  return [...migrations.findings(), finding('ok', 'commands', process, `checked ${checked.join(' and ')}`)]
}
