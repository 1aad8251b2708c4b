// Checks what process managers have already decided, but not yet done: their waiting timers and their unsent commands.
import { eventIdOf, type StoredEvent } from '../../core/record.ts'
import { removedEventType } from '../../core/system-types.ts'
import type { AnyProcess } from '../../readers/process/define-process.ts'
import {
  applyStep,
  type InstanceState,
  instanceType,
  processAggregate,
  type Reacted,
  reactedType,
} from '../../readers/process/process-aggregate.ts'
import { toEventEnvelope } from '../../store/event-envelope.ts'
import { refusalOf, type SentCommand } from './command-refusal.ts'
import { type CheckContext, deliveredBy, withProgress } from './context.ts'
import { finding, plural, type ReleaseFinding, Tally } from './finding.ts'
import type { Definition } from './release.ts'

type Waiting = 'waiting timer' | 'pending command'

export async function checkWaiting(
  context: CheckContext,
  process: Definition<AnyProcess>,
): Promise<readonly ReleaseFinding[]> {
  const { next, old, history, redaction } = context
  const type = instanceType(process.storedName)
  const sentThrough = history.checkpoints.sentThrough(process.storedName)
  const aggregate = processAggregate(process.definition)
  const counts: Record<Waiting, number> = { 'waiting timer': 0, 'pending command': 0 }
  const refused = new Map<
    string,
    { readonly what: Waiting; readonly text: string; readonly isNew: boolean; readonly tally: Tally }
  >()
  const throwing = new Tally()
  /** Changed aggregates that have no command schemas. */
  const unverifiable = new Set<string>()
  let current: { readonly id: string; instance: InstanceState } | undefined

  function checkSends(what: Waiting, id: string, sends: readonly SentCommand[]): void {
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
      const isNew = old === null || refusalOf(old, sent, redaction) === null
      const key = JSON.stringify([what, sent.aggregate.type, sent.command.type, isNew])
      const group = refused.get(key) ?? {
        what,
        text: `${sent.command.type}, ${refusal}`,
        isNew,
        tally: new Tally(),
      }
      refused.set(key, group)
      group.tally.add(() => id)
    }
  }

  /** A timer with `again()` stores no commands. The new code decides them from the stored state. */
  function fire(id: string, instance: InstanceState, name: string): readonly SentCommand[] {
    const { setBy, again } = instance.timers[name] ?? {}
    if (again === undefined) return []
    const rows = [...history.ofAggregate(again.aggregate, again.sequence, again.sequence)].flat()
    const row = rows.flatMap(one => deliveredBy(next, {}, one))[(again.part ?? 1) - 1]
    // The event is removed, or is not in the checked part of the history.
    if (row === undefined) return []
    try {
      const command = { type: 'Fire', data: { name, setBy, event: toEventEnvelope(row) } }
      const { data } = aggregate.handle(structuredClone(instance), command) as { readonly data?: Reacted }
      return data?.sends ?? []
    } catch (error) {
      throwing.add(() => `${name} of the instance ${id}: ${redaction.error(error)}`)
      return []
    }
  }

  function conclude(): void {
    if (current === undefined) return
    const { id, instance } = current
    for (const [name, timer] of Object.entries(instance.timers)) {
      counts['waiting timer'] += 1
      checkSends('waiting timer', id, [...timer.sends, ...fire(id, instance, name)])
    }
  }

  function add(step: StoredEvent): undefined {
    if (current?.id !== step.aggregateId || step.type === removedEventType) {
      if (current?.id !== step.aggregateId) conclude()
      current = {
        id: step.aggregateId,
        instance: { state: process.definition.emptyState, sequence: 0, timers: {}, ended: false },
      }
    }
    if (step.type !== reactedType) return
    const data = JSON.parse(step.data) as Reacted
    current.instance = applyStep(
      { ...current.instance, sequence: step.sequence - 1 },
      { type: step.type, data },
    )
    if (data.sends === undefined || step.index <= (sentThrough.get(step.partition) ?? 0)) return
    counts['pending command'] += data.sends.length
    checkSends('pending command', current.id, data.sends)
  }

  const pages = withProgress(
    context,
    `reading the timers of ${process.name}`,
    history.count([type]),
    history.byAggregate(type),
  )
  await context.code.each(pages, eventIdOf, add)
  context.code.run(conclude)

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
  if (findings.length > 0) return findings
  const checked = Object.entries(counts).map(([what, count]) => plural(count, what))
  return [finding('ok', 'commands', process, `checked ${checked.join(' and ')}`)]
}
