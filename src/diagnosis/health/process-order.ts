// Finds the process managers that wait for the causal order, or have had to continue without it.

import { describeReaderLag, secondsBehindMax } from '../../api/readers/reader-health.ts'
import type { Finding } from '../../api/status/health-check.ts'
import { counted } from '../../core/text/counted.ts'
import { formatIds } from '../../core/text/format.ts'
import type { ReactionStatus } from '../../readers/reaction-host/reaction-status.ts'

/** Returns undefined if the general checks of reactions apply. */
export function findOrderWait({
  name,
  state,
  lag,
  lagSeconds,
  orderWait,
}: ReactionStatus): Finding | undefined {
  if (orderWait === undefined || state !== 'running') return undefined
  const isFarBehind = lagSeconds > secondsBehindMax
  const how = isFarBehind
    ? `is ${describeReaderLag(lagSeconds, lag)}, and waits`
    : 'has waited for more than 10 s'
  return {
    id: `process ${name}`,
    what: `process ${name} ${how} for earlier events${orderWait.instance === undefined ? ', and all its instances wait' : ''}`,
    because: orderWait.cause,
    ...(orderWait.isFault || isFarBehind
      ? { todo: 'fix the cause; the process then continues automatically' }
      : { todo: null, tone: 'harmless-note' }),
  }
}

export function findOrderExceptions({ name, continuesWithout, lateInstances }: ReactionStatus): Finding[] {
  const findings: Finding[] = []
  if (continuesWithout !== undefined)
    findings.push({
      id: `process ${name} gives way`,
      what: `process ${name} continues without partition ${formatIds(continuesWithout)}, whose events may arrive after their effects`,
      because: 'it has been unavailable for a minute',
      todo: `bring its replicas back. To wait for it instead, run glyn-node processes pause ${name}`,
    })
  if (lateInstances !== undefined) {
    const { count, instances } = lateInstances
    findings.push({
      id: `process ${name} late`,
      what: `${counted(count, 'instance')} of process ${name} may have received an event after a later one: ${instances.join(', ')}${count > instances.length ? ', and others that the log names' : ''}`,
      because: 'the process continued without an unavailable partition',
      todo: `check their decisions; glyn-node story shows what an event has caused`,
      tone: 'action-note',
    })
  }
  return findings
}
