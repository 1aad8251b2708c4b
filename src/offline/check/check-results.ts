// Checks the commands that an activity has recorded, but that have no outcome yet. A checkpoint cannot identify them,
// because it covers the events that the activity reads, and not its steps.
import { eventIdOf, type StoredEvent } from '../../core/events/record.ts'
import { type ActivityStep, activityProcess } from '../../readers/activity/activity-steps.ts'
import { outputId } from '../../readers/process/derived-id.ts'
import { instanceType, reactedType } from '../../readers/process/process-aggregate.ts'
import { refusalOf, type SentCommand } from './command-refusal.ts'
import { type CheckContext, withProgress } from './context.ts'
import { finding, plural, type ReleaseFinding, Tally } from './finding.ts'
import type { Definition } from './release.ts'

export async function checkResults(
  context: CheckContext,
  activity: Definition<unknown>,
): Promise<readonly ReleaseFinding[]> {
  const { next, old, history, facts, redaction } = context
  const process = activityProcess(activity.storedName)
  const type = instanceType(process)
  const refused = new Map<string, { readonly text: string; readonly excuse: string; readonly tally: Tally }>()
  /** Changed aggregates that have no command schemas. */
  const unverifiable = new Set<string>()
  const encrypted = new Tally()
  let pending = 0

  function checkSend(instance: string, sent: SentCommand): void {
    const removal = history.outcomes.removalOf(sent.aggregate)
    // An ended aggregate refuses every command, and stores no outcome for it.
    if (removal === 'final') return
    pending += 1
    const mayHaveOutcome = removal === 'carried' || facts.gaps.length > 0
    const target = next.aggregates.get(sent.aggregate.type)
    const isChanged = target !== undefined && target.hash !== old?.aggregates.get(target.name)?.hash
    if (isChanged && target.definition.commands === undefined && !mayHaveOutcome)
      unverifiable.add(target.name)
    const refusal = refusalOf(next, sent, redaction)
    if (refusal === null) return
    let excuse = ''
    if (mayHaveOutcome) excuse = 'the outcome may be among events that are removed or were not read'
    else if (old !== null && refusalOf(old, sent, redaction) !== null) excuse = 'the old code refuses it too'
    const key = JSON.stringify([sent.aggregate.type, sent.command.type, excuse])
    const group = refused.get(key) ?? { text: `${sent.command.type}, ${refusal}`, excuse, tally: new Tally() }
    refused.set(key, group)
    group.tally.add(() => instance)
  }

  function add({ type: eventType, aggregateId: id, sequence, data }: StoredEvent): undefined {
    if (eventType !== reactedType) return
    const { sends = [], sealed, isLate } = JSON.parse(data) as ActivityStep
    // Only an operator sends a late result, and an instance is removed only after all its work is done.
    if (isLate === true || history.outcomes.removalOf({ type, id }) !== undefined) return
    const isSettled = (ordinal: number): boolean =>
      history.outcomes.isSettled(outputId(process, id, { sequence, ordinal }))
    if (sealed !== undefined && !isSettled(0)) encrypted.add(() => id)
    for (const [ordinal, sent] of sends.entries()) if (!isSettled(ordinal)) checkSend(id, sent)
  }

  const phase = `reading the results of ${activity.name}`
  const pages = withProgress(context, phase, history.count([type]), history.byAggregate(type))
  await context.code.each(pages, eventIdOf, add)

  const findings = [...refused.values()].map(({ text, excuse, tally: { count, example } }) => {
    const all = `${plural(count, 'pending command')} ${count === 1 ? 'is' : 'are'} the command ${text}, for example in a result for ${example}`
    const remedy = 'Keep accepting the old form of the command until nothing waits with it.'
    return excuse === ''
      ? finding('failed', 'commands', activity, all, remedy)
      : finding('warning', 'commands', activity, `${all}; ${excuse}`)
  })
  // Such a result may have no commands at all, so it must not fail the check.
  if (encrypted.count > 0) {
    const text = `${plural(encrypted.count, 'encrypted result')} may have pending commands that the check cannot read, for example for ${encrypted.example}`
    findings.push(finding('warning', 'commands', activity, text))
  }
  for (const target of unverifiable) {
    const text = `its pending commands for ${target}, which has no \`commands\` schemas`
    findings.push(finding('skipped', 'commands', activity, text, `Declare \`commands\` in ${target}.`))
  }
  if (findings.length > 0) return findings
  return [finding('ok', 'commands', activity, `checked ${plural(pending, 'pending command')}`)]
}
