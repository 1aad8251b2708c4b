// Health checks for handlers and process managers: they keep up, their timers fire, and all nodes have the same ones.

import { describeKind, describeWait, waitsOf } from '../../api/readers/describe-calls.ts'
import { about, archiveWaitOf, describeReaderLag, secondsBehindMax } from '../../api/readers/reader-health.ts'
import {
  clusterCheckIntervalMs,
  type Finding,
  type HealthCheck,
  healthCheckIntervalMs,
} from '../../api/status/health-check.ts'
import { counted } from '../../core/text/counted.ts'
import { remedyOr } from '../../machine/machine-faults.ts'
import type { StatusSources } from '../status-sources.ts'
import { describeBlocker } from './backlogs.ts'
import { findCallProblem, findUnhandledRejections } from './handler-calls.ts'
import { findOrderExceptions, findOrderWait } from './process-order.ts'
import { findRunProblems } from './workflows.ts'

/** The lag includes the entry of the failing event. */
function describeFailingHandler(lag: number, event: string): string {
  if (lag <= 1) return `is failing on ${event}`
  return `is failing on ${event}, and ${lag === 2 ? 'an entry waits' : `${lag - 1} entries wait`} behind it`
}

function checkReactionHealth(sources: StatusSources): Finding[] {
  const { reactions } = sources
  const findStall = (reaction: StatusSources['reactions'][number]): Finding[] => {
    const { kind, name, state, lag, lagSeconds, lastError } = reaction
    const who = `${describeKind(reaction)} ${name}`
    const waiting = archiveWaitOf({ state, lag, lastError }, who, sources)
    if (waiting !== null) return [{ id: `${kind} ${name}`, ...waiting }]
    // The checks `resumed` and `database` report this pause once, for all handlers.
    if (reaction.pausedBy === 'restore' && !['failed', 'stopped'].includes(state)) return []
    const { orderWait, pausedBy } = reaction
    // The check `writes` reports the cause of this lag.
    if (state === 'running' && pausedBy === undefined && sources.state.writes.stop !== null) return []
    // A fault that stops all instances matters more than the backlog of one.
    const isAllWaiting =
      orderWait?.isFault === true && orderWait.instance === undefined && pausedBy === undefined
    const ofCalls =
      (isAllWaiting && findOrderWait(reaction)) || (findCallProblem(reaction) ?? findOrderWait(reaction))
    if (ofCalls !== undefined) return [ofCalls]
    if (state === 'running' && lagSeconds > secondsBehindMax) {
      const [reason = 'call'] = waitsOf(reaction)
      const { what, todo } = describeWait(reason, reaction)
      const because = reason === 'call' ? undefined : `it waits for ${what}`
      return [
        {
          id: `${kind} ${name}`,
          what: `${who} is ${describeReaderLag(lagSeconds, lag)}`,
          because,
          todo,
        },
      ]
    }
    if (state === 'running' || state === 'loading') return []
    const fault = lastError?.fault
    const blocker = describeBlocker(reaction)
    const [what, todo] =
      state === 'stopped'
        ? [
            'is stopped on a partition that this node leads',
            `${remedyOr(fault, 'fix the error')} and restart the node`,
          ]
        : state === 'failed'
          ? ['does not load', `${remedyOr(fault, 'fix its file')} and restart the node`]
          : [
              kind === 'handler'
                ? describeFailingHandler(lag, blocker.event)
                : `is stalled, ${counted(lag, 'entry', 'entries')} behind`,
              `${remedyOr(fault, 'fix the cause')}; it is retried automatically${blocker.todo}`,
            ]
    return [{ id: `${kind} ${name}`, what: `${who} ${what}`, because: lastError?.message, fault, todo }]
  }
  const others = reactions.flatMap(reaction => {
    // The dashboard shows the command that resumes a paused activity in place of a link.
    if (reaction.isActivity === true && reaction.pausedBy !== undefined) return findStall(reaction)
    return findStall(reaction).map(about(reaction.kind, reaction.name, reaction.state === 'retrying'))
  })
  const parked = reactions.flatMap((reaction): Finding[] => {
    const { name, parked = 0 } = reaction
    if (parked === 0) return []
    return [
      {
        id: `handler ${name} parked`,
        subject: { kind: 'handler', name, hasFailures: true },
        what: `${describeKind(reaction)} ${name} has parked ${parked === 1 ? 'a failed event' : `${parked} failed events`}`,
        todo: `glyn-node handlers parked ${name}; then retry or drop them`,
      },
    ]
  })
  const renamed = reactions.flatMap(({ kind, name, isActivity = false, leftBehind = [] }): Finding[] =>
    leftBehind.map(other => ({
      id: `${kind} ${name} ${other}`,
      what: `${describeKind({ kind, isActivity })} ${name} is new, and no file defines ${kind} ${other} any more`,
      todo: `if you renamed it, ${kind === 'handler' ? `run glyn-node left-behind hand-over handler ${other} ${name}` : `add formerly: '${other}' to its definition`}; otherwise the pending work of ${other} is never done. If the two are unrelated, hand that work over or drop it with glyn-node left-behind`,
      tone: 'action-note',
    })),
  )
  others.push(...parked, ...reactions.flatMap(findUnhandledRejections), ...renamed)
  others.push(...reactions.flatMap(findOrderExceptions))
  return others
}

/** Checks that all nodes that can lead run the same handlers and process managers. */
function checkSameDefinitions({ running, state }: StatusSources): Finding[] {
  const leading = running.flatMap(({ runs, ...node }) =>
    runs === null || state.nodes.get(node.peerId)?.role !== 'full' ? [] : [{ ...node, runs: new Set(runs) }],
  )
  const all = [...new Set(leading.flatMap(({ runs }) => [...runs]))].sort()
  return leading.flatMap(({ peerId, name, runs }) => {
    const missing = all.filter(one => !runs.has(one))
    if (missing.length === 0) return []
    return [
      {
        id: peerId,
        what: `node ${name} does not have ${missing.join(', ')}, which other nodes run: events in the partitions that it leads are not processed`,
        todo: 'deploy the files to that node, and restart it',
      },
    ]
  })
}

const instancesListedMax = 5

/** Up to a thousand instances of a partition can have waiting timers. Those that are stuck come first. */
const firstOfEachProcess = (all: StatusSources['stuckTimers']): StatusSources['stuckTimers'] =>
  [...Map.groupBy(all, ({ process, instance }) => `${process} ${instance === undefined}`).values()].flatMap(
    some =>
      some
        .toSorted((a, b) => Number(b.wait?.isFault ?? true) - Number(a.wait?.isFault ?? true))
        .slice(0, instancesListedMax),
  )

const checkStuckTimers = ({ stuckTimers }: StatusSources): Finding[] =>
  firstOfEachProcess(stuckTimers).map(({ process, instance, timers, error, wait }): Finding => {
    // A process without a definition is no reader, so its finding has no subject.
    const subject = { kind: 'process', name: process, hasFailures: false }
    if (wait !== undefined)
      return {
        id: `${process} waits${instance === undefined ? '' : ` ${instance}`}`,
        subject,
        what:
          instance === undefined
            ? `timers of process ${process} have been due for more than 10 s, and wait for earlier events that may cancel them`
            : `instance ${instance} of process ${process} has ${counted(timers, 'timer')} waiting for its earlier events, for more than 10 s; the timers of other instances fire`,
        because: error ?? undefined,
        ...(wait.isFault
          ? { todo: 'fix the cause; the timers then fire automatically' }
          : { todo: null, tone: 'harmless-note' }),
      }
    const waiting = timers === 1 ? 'a timer' : `${timers} timers`
    return error === null
      ? {
          id: process,
          what: `${waiting} of process ${process} cannot fire: this node leads ${timers === 1 ? 'its' : 'their'} partition, but has no definition of that process`,
          todo: `deploy its file and restart the node. If you renamed the process, add formerly: '${process}' to its definition. If you deleted it, hand the timers over or drop them with glyn-node left-behind`,
        }
      : {
          id: `${process} fails`,
          subject,
          what: `${waiting} of process ${process} ${timers === 1 ? 'is' : 'are'} due and cannot fire`,
          because: error,
          todo: 'fix the cause; timers are retried automatically',
        }
  })

const checkDroppedTimers = ({ reactions }: StatusSources): Finding[] =>
  reactions.flatMap(({ name, droppedTimers }): Finding[] => {
    if (droppedTimers === undefined) return []
    const { count, instance, dueAt } = droppedTimers
    const dropped =
      count === 1 ? 'a timer whose date had passed:' : `${count} timers whose dates had passed, most recently`
    return [
      {
        id: `${name} dropped`,
        subject: { kind: 'process', name, hasFailures: false },
        what: `process ${name} dropped ${dropped} the one of ${instance} for ${dueAt}`,
        todo: "a backfilled or historical event sets no timer for a past date. If it is a deadline, send its command yourself. Add late: 'forever' to fire such timers, or late: '0s' to drop them",
      },
    ]
  })

const checkOwnChains = ({ reactions }: StatusSources): Finding[] =>
  reactions.flatMap(({ name, ownChain, pausedBy }): Finding[] => {
    if (ownChain === undefined || pausedBy !== undefined) return []
    const { instance, rounds, eventType } = ownChain
    return [
      {
        id: `process ${name} chain`,
        what: `instance ${instance} of process ${name} keeps reacting to the events of its own commands`,
        because: `it has done so ${rounds} times in a row, most recently to ${eventType}`,
        todo: `if that is not intended, stop it with glyn-node processes pause ${name}, and fix its filter or react`,
        tone: 'action-note',
      },
    ]
  })

export const reactionsCheck: HealthCheck<StatusSources> = {
  name: 'reactions',
  holds: 'Each reaction keeps up with its events',
  kind: 'reaction',
  severity: 'warning',
  reportedWithinMs: healthCheckIntervalMs,
  find: sources => [
    ...checkReactionHealth(sources),
    ...checkOwnChains(sources),
    ...sources.reactions.flatMap(findRunProblems),
  ],
}

export const timersCheck: HealthCheck<StatusSources> = {
  name: 'timers',
  holds: 'Each timer of a process manager fires when it is due',
  kind: 'reaction',
  severity: 'warning',
  reportedWithinMs: 30_000 + healthCheckIntervalMs,
  find: sources => [...checkStuckTimers(sources), ...checkDroppedTimers(sources)],
}

export const definitionsCheck: HealthCheck<StatusSources> = {
  name: 'definitions',
  holds: 'Each node that can lead has all reactions',
  kind: 'reaction',
  severity: 'warning',
  // The controller's leader polls the other members at this interval.
  reportedWithinMs: clusterCheckIntervalMs + healthCheckIntervalMs,
  scope: 'cluster',
  find: checkSameDefinitions,
}
