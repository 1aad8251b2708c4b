// Finds a run's own subject: the person of its start event, and the one that `subject` names. Only their erasure cancels it.
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import { checkName } from '../../../core/aggregate/names.ts'
import { forgottenEventType } from '../../../core/aggregate/system-types.ts'
import type { EventEnvelope } from '../../../core/events/event.ts'
import { locatedMessage } from '../../../core/failures/located-message.ts'
import type { ReactionEnvironment } from '../../reactions/reaction.ts'
import { inputId } from '../derived-id.ts'
import { withoutPersonal } from '../personal-reads.ts'
import { processOf } from '../process-aggregate.ts'
import { sendTimeoutMs } from '../process-sends.ts'
import { messageCharactersMax } from './execution.ts'
import type { RunPrivacy } from './run-privacy.ts'
import type { RunScope } from './run-scope.ts'
import { type Stop, stopTimer, type Turn } from './turns.ts'

export interface Subjects extends Pick<Turn, 'subjectKeys'> {
  /** Set if `subject` has failed, which is a bug. */
  readonly stop?: Stop | undefined
}

/** Links the run to its subjects, and returns the keys that their erasure destroys. It can be repeated. */
export async function linkSubjects(
  scope: RunScope,
  privacy: RunPrivacy,
  start: EventEnvelope,
): Promise<Subjects> {
  const { code, environment } = scope
  const { name, subject: subjectOf, cancelOn } = code.workflow()
  const isCancelled = cancelOn.includes(forgottenEventType)
  const keys = isCancelled && start.key !== undefined ? [start.key] : []
  // The run learns of an erasure through its link, so it needs one even if the event has only kept fields.
  await privacy.link(keys)
  const call = {
    definition: `workflow ${name}`,
    id: start.id,
    input: `subject at event ${start.id}`,
    dataId: '',
  }
  let subject: string | undefined
  let stop: Stop | undefined
  try {
    subject =
      subjectOf &&
      environment.codeGuard.run(
        () => call,
        () => subjectOf(withoutPersonal(start)),
      )
    if (subject !== undefined) checkName('what it returned', subject)
  } catch (cause) {
    const reason = `subject failed at event ${start.id}: ${locatedMessage(cause, messageCharactersMax)}`
    stop = { reason, timer: stopTimer() }
  }
  if (subject !== undefined && stop === undefined) keys.push(...(await privacy.linkSubject(subject)))
  if (isCancelled && keys.some(environment.derived.isDestroyed))
    await notifyOfErasure(environment, privacy.holder, scope.signal)
  return { ...(keys.length > 0 && { subjectKeys: keys }), stop }
}

/** The notice is stored once, however often it is sent. */
export async function notifyOfErasure(
  { send }: Pick<ReactionEnvironment, 'send'>,
  run: AggregateKey,
  signal: AbortSignal,
): Promise<void> {
  const commandId = inputId(processOf(run.type) ?? '', `forgotten/${run.id}`)
  await send(
    { aggregate: run, command: { type: 'Notify', data: {} }, commandId, metadata: {} },
    { timeoutMs: sendTimeoutMs, signal },
  )
}
