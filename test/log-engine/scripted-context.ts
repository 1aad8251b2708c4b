// The context of one part of the log engine. Each statement stays in flight until the test ends it.
import { GlynError } from '../../src/core/errors.ts'
import { silentLog } from '../../src/core/log.ts'
import { createCommitWatch } from '../../src/log-engine/commit-watch.ts'
import { createHealthRecord } from '../../src/log-engine/database-health.ts'
import { LogGroup } from '../../src/log-engine/log-group.ts'
import { defaultLogTiming as timing } from '../../src/log-engine/log-timing.ts'
import { genesisHash } from '../../src/raft/entry.ts'
import { createManualClock } from '../mesh/manual-clock.ts'

export const self = 'a/1'
export const other = 'b/1'
export const empty = { index: 0, hash: genesisHash }
export const outage = new GlynError('UNAVAILABLE', 'the connection was lost')
export const refusal = new GlynError('EVENT_STORE_ERROR', 'permission denied')

export function scriptedContext(partitions = 1) {
  const clock = createManualClock()
  /** The calls in flight, oldest first. */
  const calls = []
  const call =
    name =>
    (...args) =>
      new Promise((resolve, reject) => calls.push({ name, args, resolve, reject }))
  const names = [
    'assign',
    'commit',
    'confirmServer',
    'deleteNodes',
    'findObstacle',
    'heartbeat',
    'read',
    'saveNote',
  ]
  const database = { location: 'test', ...Object.fromEntries(names.map(name => [name, call(name)])) }
  const watch = createCommitWatch({ location: 'test', timing, commits: true })
  const health = createHealthRecord({ database, watch, clock, log: silentLog })
  const [reads, commits, scheduled] = [[], [], []]
  const listener = {
    roleChanged() {},
    read: read => reads.push(read),
    committed: range => commits.push(range),
  }
  const groups = Array.from(
    { length: partitions },
    (_, partition) => new LogGroup({ partition, self, cached: empty, term: 0, listener, onRoleChanged() {} }),
  )
  const context = {
    self,
    clusterId: 'c',
    database,
    clock,
    log: silentLog,
    timing,
    health,
    watch,
    groups: new Map(groups.entries()),
    schedule: group => scheduled.push(group.partition),
    guard: action => action(),
    settle: (work, onResult, onError) => void work.then(onResult, onError),
  }
  /** Ends the oldest call with a result or an error. */
  async function end(result?: unknown): Promise<void> {
    calls.shift()[result instanceof Error ? 'reject' : 'resolve'](result)
    await clock.advance(0)
  }
  return {
    context,
    clock,
    health,
    watch,
    groups,
    group: groups[0],
    call,
    calls,
    end,
    reads,
    commits,
    scheduled,
  }
}

/** Makes the group serve in a new term, with nothing to commit. */
export function lead(group: LogGroup): void {
  group.fill(group.term + 1, group.cached)
  group.start(undefined)
  Object.assign(group, { queue: [], proposed: group.cached, pendingBytes: 0 })
  group.open()
  group.serve()
}

export const viewOf = (more = {}) => ({
  clusterId: 'c',
  halt: null,
  nodes: [],
  partitions: [{ partition: 0, term: 0, leader: null, end: empty }],
  server: { recorded: 'old', current: 'old' },
  ...more,
})
