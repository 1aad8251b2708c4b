// Health checks for handlers and process managers: they keep up, their timers fire, and all nodes have the same ones.
import {
  clusterCheckIntervalMs,
  type Finding,
  type HealthCheck,
  healthCheckIntervalMs,
} from '../../api/health-check.ts'
import { archiveWaitOf, describeReaderLag, secondsBehindMax } from '../../api/reader-health.ts'
import { formatIds } from '../../core/format.ts'
import { abbreviationText } from '../../readers/process/time-zone.ts'
import type { StatusSources } from '../status-sources.ts'
import { findCallProblem } from './handler-calls.ts'

function checkReactionHealth(sources: StatusSources): Finding[] {
  const { reactions } = sources
  const lost = reactions.filter(reaction => reaction.lost.length > 0)
  const others = reactions.flatMap((reaction): Finding[] => {
    const { kind, name, state, lag, lagSeconds, lastError, lost } = reaction
    const waiting = archiveWaitOf({ state, lag, lastError }, `${kind} ${name}`, sources)
    if (waiting !== null) return [{ id: `${kind} ${name}`, ...waiting }]
    const ofCalls = findCallProblem(reaction)
    if (ofCalls !== undefined) return [ofCalls]
    if (state === 'running' && lost.length === 0 && lagSeconds > secondsBehindMax) {
      const todo = 'it is slower than the commands, or waits for what it calls'
      return [
        { id: `${kind} ${name}`, what: `${kind} ${name} is ${describeReaderLag(lagSeconds, lag)}`, todo },
      ]
    }
    if (state === 'running' || state === 'loading' || lost.length > 0) return []
    const [what, todo] =
      state === 'stopped'
        ? ['is stopped on a partition that this node leads', 'cure it and start the node again']
        : state === 'failed'
          ? ['does not load', 'cure its file']
          : [
              kind === 'handler'
                ? `fails at an event, and ${lag === 2 ? 'an entry waits' : `${Math.max(0, lag - 1)} entries wait`} behind it`
                : `is not getting on, ${lag} entries behind`,
              'it is tried again by itself; cure what it needs',
            ]
    return [{ id: `${kind} ${name}`, what: `${kind} ${name} ${what}`, because: lastError?.message, todo }]
  })
  const parked = reactions.flatMap(({ name, parked = 0 }): Finding[] => {
    if (parked === 0) return []
    return [
      {
        id: `handler ${name} parked`,
        what: `handler ${name} has parked ${parked === 1 ? 'an event that it' : `${parked} events that it`} failed at`,
        todo: `glyn-node handlers parked ${name}; then retry or drop`,
      },
    ]
  })
  const renamed = reactions.flatMap(({ kind, name, leftBehind = [] }): Finding[] =>
    leftBehind.map(other => ({
      id: `${kind} ${name} ${other}`,
      what: `${kind} ${name} is new, and no file defines ${kind} ${other} any more`,
      todo: `if it is the same under another name, add formerly: '${other}' to its definition, or what ${other} had not done is left undone. If it is another one, glyn-node left-behind hands that over or drops it`,
      tone: 'note',
    })),
  )
  others.push(...parked, ...renamed)
  if (lost.length === 0) return others
  const stopped = lost.map(({ kind, name }) => `${kind} ${name}`).join(', ')
  const partitions = formatIds([...new Set(lost.flatMap(reaction => reaction.lost))])
  return [
    {
      id: 'lost',
      what: `stopped on partition ${partitions}, because the store has lost events that they may have acted on`,
      because: stopped,
      todo: 'glyn-node resume-reactions lets them go on with what has come since',
    },
    ...others,
  ]
}

/** Checks that all nodes that can lead run the same handlers and process managers. */
function checkSameDefinitions({ running, state }: StatusSources): Finding[] {
  const leading = running.flatMap(({ runs, ...node }) =>
    runs === null || state.nodes.get(node.peerId)?.role !== 'full' ? [] : [{ ...node, runs }],
  )
  const all = [...new Set(leading.flatMap(({ runs }) => runs))].sort()
  return leading.flatMap(({ peerId, name, runs }) => {
    const missing = all.filter(one => !runs.includes(one))
    if (missing.length === 0) return []
    return [
      {
        id: peerId,
        what: `node ${name} does not have ${missing.join(', ')}, which others run: events of the partitions that it leads wait`,
        todo: 'bring the files there, and start it again',
      },
    ]
  })
}

const checkStuckTimers = ({ stuckTimers }: StatusSources): Finding[] =>
  stuckTimers.map(({ process, timers, error }) => {
    const waiting = timers === 1 ? 'a timer' : `${timers} timers`
    return error === null
      ? {
          id: process,
          what: `${waiting} of process ${process} cannot fire: this node leads ${timers === 1 ? 'its' : 'their'} partition, and no file here defines that process`,
          todo: `bring its file, or, where it has another name now, add formerly: '${process}' to its definition, and start the node again; or glyn-node left-behind hands them over or drops them`,
        }
      : {
          id: `${process} fails`,
          what: `${waiting} of process ${process} ${timers === 1 ? 'is' : 'are'} due and cannot fire`,
          because: error,
          todo: 'cure that; it is tried again by itself',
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
        what: `process ${name} dropped ${dropped} the one of ${instance} for ${dueAt}`,
        todo: "if it is a deadline, send its command yourself and add late: 'forever' to the timer. If dropping is intended, add late: '0s'",
      },
    ]
  })

const checkTimeZones = ({ reactions }: StatusSources): Finding[] =>
  reactions.flatMap(({ name, ambiguousTimeZones = [] }) =>
    ambiguousTimeZones.map(
      (zone): Finding => ({
        id: `${name} zone ${zone}`,
        what: `process ${name}: ${abbreviationText(zone)}`,
        todo: null,
        tone: 'note',
      }),
    ),
  )

export const reactionsCheck: HealthCheck<StatusSources> = {
  name: 'reactions',
  holds: 'Each event reaches each handler and each process that wants it',
  promisedIn: ['reactions.md', 'handlers.md', 'processes.md'],
  kind: 'reaction',
  severity: 'warning',
  reportedWithinMs: healthCheckIntervalMs,
  find: checkReactionHealth,
}

export const timersCheck: HealthCheck<StatusSources> = {
  name: 'timers',
  holds: 'Each timer of a process fires when it is due',
  promisedIn: ['reactions.md', 'timers.md'],
  kind: 'reaction',
  severity: 'warning',
  reportedWithinMs: 30_000 + healthCheckIntervalMs,
  find: sources => [...checkStuckTimers(sources), ...checkDroppedTimers(sources), ...checkTimeZones(sources)],
}

export const definitionsCheck: HealthCheck<StatusSources> = {
  name: 'definitions',
  holds: 'Each node has the file of each handler and process, and runs it for the partitions that it leads',
  promisedIn: ['reactions.md'],
  kind: 'reaction',
  severity: 'warning',
  // The controller's leader polls the other members at this interval.
  reportedWithinMs: clusterCheckIntervalMs + healthCheckIntervalMs,
  scope: 'cluster',
  find: checkSameDefinitions,
}
