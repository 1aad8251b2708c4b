// Health checks for application code: every event reaches its readers, and every stored aggregate type has a
// definition.

import { remedyOf } from '../../aggregates/quarantine.ts'
import { aggregateName } from '../../core/aggregate-name.ts'
import { cutsPartition } from '../../core/event-order.ts'
import { formatDuration, formatIds } from '../../core/format.ts'
import { inEnglish } from '../../core/upcast-chains.ts'
import { describeQueryStall } from '../../readers/query/host/version-status.ts'
import type { Finding } from '../health-check.ts'
import type { StatusSources } from '../status-sources.ts'
import { archiveWaitOf } from './old-events.ts'
import { entriesBehindMax } from './partitions.ts'

/** A reader is reported if an event has waited longer than this in any partition, however small the backlog is. */
const secondsBehindMax = 300

const describeLag = (lagSeconds: number, lag: number): string =>
  `${formatDuration(lagSeconds * 1000)} behind in one partition or more, ${lag === 1 ? 'an entry' : `${lag} entries`} in all`

export const checkQueryHealth = ({ queries }: StatusSources): Finding[] => [
  ...queries.flatMap(query => findQueryProblem(query) ?? []),
  ...queries.flatMap(({ name, parked, held }) => {
    if (parked + held === 0) return []
    const behind = held === 0 ? '' : `, and ${held} are held back behind them`
    return [
      {
        id: `${name} parked`,
        what: `query ${name} has parked ${parked} entries that it failed at${behind}`,
        todo: `glyn-node queries parked ${name}; then retry or drop them`,
      },
    ]
  }),
]

function findQueryProblem(query: StatusSources['queries'][number]): Finding | null {
  const { name, state, lag, lagSeconds } = query
  const stall = describeQueryStall(query)
  if (stall !== null) return { id: name, ...stall }
  if (state === 'running' && lagSeconds > secondsBehindMax)
    return {
      id: name,
      what: `query ${name} is ${describeLag(lagSeconds, lag)}`,
      todo: 'glyn-node queries shows its speed and its last error',
    }
  if (lag <= entriesBehindMax) return null
  return {
    id: name,
    what: `query ${name} is ${lag} entries behind`,
    todo: 'it catches up; if this grows, its handle is slower than the commands',
  }
}

export function checkReactionHealth(sources: StatusSources): Finding[] {
  const { reactions } = sources
  const lost = reactions.filter(reaction => reaction.lost.length > 0)
  const others = reactions.flatMap(({ kind, name, state, lag, lagSeconds, lastError, lost }): Finding[] => {
    const waiting = archiveWaitOf({ state, lag, lastError }, `${kind} ${name}`, sources)
    if (waiting !== null) return [{ id: `${kind} ${name}`, ...waiting }]
    if (state === 'running' && lost.length === 0 && lagSeconds > secondsBehindMax) {
      const todo = 'it is slower than the commands, or waits for what it calls'
      return [{ id: `${kind} ${name}`, what: `${kind} ${name} is ${describeLag(lagSeconds, lag)}`, todo }]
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

/** Reports reactions that have stopped waiting for the global order, since that wait has a time limit. */
export function checkCausalOrder({ self, unordered }: StatusSources): Finding[] {
  if (unordered === null) return []
  const { sinceMs, partitions, why } = unordered
  const since = new Date(sinceMs).toISOString()
  const events = `events of partition ${formatIds(partitions)}`
  return [
    {
      id: `${self} causes`,
      what: `since ${since}, handlers and processes on this node do not wait for the order of events: what ${events} lead to may come before them in queries with \`order: 'cluster'\``,
      because: why ?? `the leader of partition ${cutsPartition} has not heard of these events`,
      todo: `they wait again as soon as the leader of partition ${cutsPartition} can be reached and hears of them; glyn-node status says what is wrong with partitions and links`,
      sinceMs,
    },
  ]
}

/** Checks that all nodes that can lead run the same handlers and process managers. */
export function checkSameDefinitions({ running, state }: StatusSources): Finding[] {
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

export const checkStuckTimers = ({ stuckTimers }: StatusSources): Finding[] =>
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

export const checkRefusedCommands = ({ reactions }: StatusSources): Finding[] =>
  reactions.flatMap(({ name, refused }) => {
    if (refused === null || refused === 0) return []
    const commands = refused === 1 ? 'a command or an event' : `${refused} commands or events`
    return [
      {
        id: name,
        what: `${commands} of process ${name} ${refused === 1 ? 'was' : 'were'} refused`,
        todo: `glyn-node processes refused ${name} says why; then retry or drop`,
      },
    ]
  })

/** A consumer with pending events is reported if no client has polled it for this long. */
const silentSecondsMax = 300

export const checkConsumerHealth = ({ consumers, nowMs, running }: StatusSources): Finding[] =>
  consumers.flatMap(({ name, state, lag, lagSeconds, parked, silentSeconds, lastError }) => {
    const problems: Finding[] = []
    const waiting = archiveWaitOf({ state, lag, lastError }, `consumer ${name}`, { running, nowMs })
    if (waiting !== null) problems.push({ id: name, ...waiting })
    else if (lag > 0 && silentSeconds >= silentSecondsMax)
      problems.push({
        id: name,
        what: `consumer ${name} is ${lag} entries behind, and no program has asked for its events for ${formatDuration(silentSeconds * 1000)}`,
        todo: `start its program, or, if nobody needs it any more, glyn-node consumers remove ${name}`,
        sinceMs: nowMs - silentSeconds * 1000,
      })
    else if (state === 'retrying')
      problems.push({
        id: name,
        what: `consumer ${name} failed at an event, which is tried again`,
        because: lastError?.message,
        todo: 'later events of its partition wait',
      })
    else if (lagSeconds > secondsBehindMax)
      problems.push({
        id: name,
        what: `consumer ${name} is ${describeLag(lagSeconds, lag)}`,
        todo: 'its programs are slower than the commands, or one of them holds on to events',
        sinceMs: nowMs - lagSeconds * 1000,
      })
    if (parked > 0)
      problems.push({
        id: `${name} parked`,
        what: `consumer ${name} has parked ${parked === 1 ? 'an event that it' : `${parked} events that it`} failed at`,
        todo: `glyn-node consumers parked ${name}; then retry or drop`,
      })
    return problems
  })

/** The maximum number of aggregates that a message lists. */
const quarantinedNamedMax = 3

export function checkQuarantinedAggregates({ quarantined: { count, first } }: StatusSources): Finding[] {
  const [one] = first
  if (one === undefined) return []
  const named = first.slice(0, quarantinedNamedMax)
  const names = named.map(
    ({ aggregate, sequence, eventType, version }) =>
      `${aggregateName(aggregate)} (event ${sequence}, ${eventType} v${version})`,
  )
  const more = count > named.length ? ` and ${count - named.length} more` : ''
  return [
    {
      id: aggregateName(one.aggregate),
      what: `${count === 1 ? '1 aggregate is' : `${count} aggregates are`} quarantined, and takes no commands`,
      because: `${names.join(', ')}${more}. ${one.reason}`,
      todo: `${remedyOf(one)}. ${one.misfit === 'events-lost' ? 'glyn-node lost-events lists all of them' : 'glyn-node doctor --deep finds others on this node, up to their first encrypted event'}`,
    },
  ]
}

export const checkHistoryReadable = ({ historyProblems }: StatusSources): Finding[] =>
  historyProblems.map(text => ({ id: text, what: text, todo: null }))

export const checkFilterNames = ({ filterNameIssues }: StatusSources): Finding[] =>
  filterNameIssues.flatMap(({ kind, name, unknown, former }) => {
    const reader = kind === 'subscription' ? 'a subscription' : `${kind} ${name}`
    const findings: Finding[] = []
    if (unknown.length > 0) {
      const names = unknown.map(one =>
        one.nearest === null ? one.name : `${one.name} (did you mean ${one.nearest}?)`,
      )
      findings.push({
        id: kind === 'subscription' ? `${kind} ${unknown.map(one => one.name).join(' ')}` : reader,
        what: `the filter of ${reader} names ${names.join(', ')}, which no aggregate file and no event has, so such events never come`,
        todo: 'correct the name, or bring the file of the aggregate',
      })
    }
    // A consumer's filter cannot be changed.
    if (former.length > 0 && kind !== 'consumer')
      findings.push({
        id: `${reader} ${former.map(([before]) => before).join(' ')}`,
        what: `the filter of ${reader} names ${former.map(([before, now]) => `${before}, which is ${inEnglish(now)} now`).join(', and ')}`,
        todo: former.some(([, now]) => now.length === 0)
          ? 'change the names when you change the file: upcast leaves such events out'
          : 'such events come; write the new name when you change the file',
        tone: 'note',
      })
    return findings
  })

/** The maximum number of aggregate pairs that a message lists. */
const holdersNamedMax = 3

export const checkDuplicateClaims = ({ duplicateClaims }: StatusSources): Finding[] =>
  duplicateClaims.map(({ type, count, holders }) => {
    const named = holders.slice(0, holdersNamedMax).map(pair => pair.map(aggregateName).join(' and '))
    const more = count > named.length ? `, and ${count - named.length} more` : ''
    return {
      id: type,
      what: `${count === 1 ? 'a unique value has' : `${count} unique values have`} two holders: ${named.join(', ')}${more}`,
      todo: `change one of the two with a command; glyn-node claims ${type} lists all of them, with the values`,
    }
  })

export const checkConfigFiles = ({ pluginProblems }: StatusSources): Finding[] =>
  pluginProblems.map(text => ({
    id: text,
    what: text,
    todo: 'correct that, and start the node again; queries are loaded without it',
  }))
