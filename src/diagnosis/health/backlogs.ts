// Names the instance, tenant or aggregate whose events wait, says whether others wait too, and what helps.
import { describeKind, describeWait } from '../../api/readers/describe-calls.ts'
import { describeReaderLag, secondsBehindMax } from '../../api/readers/reader-health.ts'
import type { Finding } from '../../api/status/health-check.ts'
import { counted } from '../../core/text/counted.ts'
import { remedyOr } from '../../machine/machine-faults.ts'
import { asOperand } from '../../machine/shell-syntax.ts'
import { parkedCommand } from '../../readers/dead-letters/parked-command.ts'
import type { ReactionStatus } from '../../readers/reaction-host/reaction-status.ts'
import { type Backlog, isStuck } from '../../readers/reactions/backlogs/backlog-status.ts'
import { waitReasons } from '../../readers/reactions/lane/waits.ts'

/** Returns undefined if the general checks of reactions apply. */
export function findBacklog(reaction: ReactionStatus): Finding | undefined {
  const { kind, name, state, lag, lagSeconds, lastError, backlogs: [first, ...others] = [] } = reaction
  const isFarBehind = lagSeconds > secondsBehindMax
  if (first === undefined || !['running', 'retrying'].includes(state)) return undefined
  // A handler without `concurrency` has no backlog of its own for an owner, and `describeBlocker` covers it.
  if (kind === 'handler' && reaction.calls === undefined) return undefined
  const isNamed =
    isStuck(first) && (kind === 'process' || first.blocks !== undefined || first.kind === 'tenant')
  if (!isNamed && !isFarBehind && first.blocks !== 'slots') return undefined
  const who = `${describeKind(reaction)} ${name}`
  const how = isFarBehind && !isStuck(first) ? ` is ${describeReaderLag(lagSeconds, lag)}` : ''
  const further =
    others.length === 0 ? '' : `. See also ${others.map(one => `${one.kind} ${one.id}`).join(', ')}`
  const fault = first.waitsFor === 'backoff' ? lastError?.fault : undefined
  return {
    id: `${kind} ${name}`,
    what: `${who}${how}: ${describeBacklog(first)}; ${describeOthers(reaction, first)}${further}`,
    because: first.message,
    fault,
    todo: isStuck(first)
      ? describeRepair(reaction, first, fault)
      : describeWait(reasonOf(first), reaction).todo,
    ...(!isNamed && !isFarBehind && { tone: 'harmless-note' }),
  }
}

/** A newer member may report a reason that this release does not know. */
const reasonOf = ({ waitsFor }: Backlog) => waitReasons.find(reason => reason === waitsFor) ?? 'call'

function describeBacklog({ kind, id, event, events, waitsFor }: Backlog): string {
  const behind =
    events > 1 ? `, and ${counted(events - 1, 'further event waits', 'further events wait')}` : ''
  if (waitsFor === 'backoff') return `${kind} ${id} is failing on event ${event}${behind}`
  const why = waitsFor === 'parked-event' ? ' behind its parked event and its full queue' : ''
  return `${kind} ${id} has a backlog of ${counted(events, 'event')}${why}, beginning with ${event}`
}

function describeOthers({ kind }: ReactionStatus, backlog: Backlog): string {
  if (backlog.blocks === 'slots') return 'its calls occupy all slots, so other tenants wait until one ends'
  if (backlog.blocks === undefined)
    return backlog.kind === 'aggregate' && kind === 'process'
      ? 'its instance is unknown, so all timers wait'
      : `other ${backlog.kind}s continue`
  const instances = kind === 'process' ? '. In the causal order, all instances wait' : ''
  return `all later events of its partition wait, because too many events are unfinished${instances}`
}

function describeRepair(
  { kind, name }: ReactionStatus,
  { id, waitsFor }: Backlog,
  fault: Finding['fault'],
): string {
  const list = parkedCommand(kind, name)
  if (waitsFor === 'parked-event')
    return `fix the cause and run glyn-node processes retry ${name} ${asOperand(id)}, or skip the event with glyn-node processes drop ${name} ${asOperand(id)}; ${list} shows the reason`
  if (kind === 'process') return `${remedyOr(fault, 'fix the cause')}; it is retried automatically`
  return `fix what it calls, and it continues automatically; ${list} shows the events that keep failing`
}

/** Returns the failing event that blocks a handler without `concurrency`, and the options that let other events pass. */
export function describeBlocker({ kind, calls, backlogs }: ReactionStatus): { event: string; todo: string } {
  const blocker = backlogs?.find(one => one.blocks === 'partition' && isStuck(one))
  if (kind !== 'handler' || calls !== undefined || blocker === undefined)
    return { event: 'an event', todo: '' }
  const todo = ". To let other aggregates pass a failing event, set concurrency, or onError: 'park'"
  return { event: `an event (${blocker.event})`, todo }
}
