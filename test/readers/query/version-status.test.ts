// Why a query does not go on: the first thing that is in its way, and not something that failed earlier.
import { readFileSync } from 'node:fs'
import t from 'tap'
import schemas from '../../../src/api/operations/response-schemas.json' with { type: 'json' }
import {
  describeQueryStall,
  describeQueryState,
  isQueryStalled,
  versionStatus,
} from '../../../src/readers/query/host/version-status.ts'
import type { QueryStatus } from '../../../src/readers/query/query.ts'

const failed = (message: string) => ({ message, stack: null, time: '2026-01-31T12:00:00.000Z' })

function version(
  is: {
    readonly thread?: 'loading' | 'running' | 'retrying' | 'failed' | 'stopped'
    readonly isPaused?: boolean
    readonly failure?: string
    readonly isUpToDate?: boolean
  } = {},
) {
  const { thread = 'running', isPaused = false, failure, isUpToDate = true } = is
  return {
    identity: { name: 'sum', version: 1, file: null } as never,
    progress: {
      lag: () => 7,
      lagSeconds: () => 1,
      ratePerSecond: () => 0,
      done: () => ({ done: 1, total: 8 }),
      hasCaughtUp: false,
      committedPositions: () => new Map(),
      isUpToDate: () => isUpToDate,
    } as never,
    thread: { phase: thread === 'running' ? 'open' : 'loading', state: thread } as const,
    completion: { isBuilding: false, describe: () => null },
    holds: { has: () => isPaused },
    failures: { last: () => (failure === undefined ? null : failed(failure)) },
    lastError: { last: failed('what failed last'), remember: () => failed('') },
  }
}

const statusOf = (is: Parameters<typeof version>[0]): QueryStatus => ({
  ...versionStatus(version(is), { parked: { failed: 0, held: 0 }, messages: { counts: () => null } }),
  building: null,
})

/** In the order in which they are asked for. */
const cases = [
  [{ thread: 'stopped', isPaused: true }, 'stopped: what failed last'],
  [{ thread: 'failed', isPaused: true }, 'failed: what failed last'],
  [{ thread: 'retrying', isPaused: true }, 'retrying: what failed last'],
  [{ thread: 'loading', isPaused: true }, 'loading'],
  [{ isPaused: true, failure: 'not today' }, 'paused'],
  [{ failure: 'not today', isUpToDate: false }, 'retrying: not today'],
  [{ isUpToDate: false }, 'catching-up'],
  [{}, 'running'],
] as const
const states = cases.map(([is]) => statusOf(is).state)

t.test('the first thing that is in its way is the answer', async t => {
  for (const [is, answer] of cases) {
    t.equal(describeQueryState(version(is)), answer)
    const status = statusOf(is)
    const { state, reason } = status
    t.equal(reason === undefined ? state : `${state}: ${reason}`, answer, 'so says its status')
    t.equal(describeQueryStall(status) !== null, isQueryStalled(status), 'who stands still is a problem')
    t.equal(describeQueryStall(status)?.because, reason)
  }
  t.same(new Set(states), new Set(schemas.QueryStatus.properties.state.enum), 'there are no other states')
})

t.test('a version that is built beside it is told of when it fails', async t => {
  const build = { version: 2, contentHash: null, ratePerSecond: 0, progress: { done: 0, total: 1 } }
  const building = { ...build, state: 'failed', reason: 'a typo', lastError: failed('a typo') } as const
  t.match(describeQueryStall({ ...statusOf({}), building }), {
    because: 'a typo',
    todo: /the old one keeps answering/,
  })
  const { reason: _, ...fine } = building
  t.equal(describeQueryStall({ ...statusOf({}), building: { ...fine, state: 'catching-up' } }), null)
})

t.test('README.md has these states, in this order', async t => {
  const page = readFileSync(new URL('../../../src/readers/query/README.md', import.meta.url), 'utf8')
  t.same(
    [...page.split('## Versions')[0].matchAll(/^\| `([a-z-]+)` \|/gm)].map(([, state]) => state),
    states,
  )
})

t.test('a wait for the archive or for an operator has its own description', async t => {
  const reason = 'the events rest in the archive only, and it is unreachable'
  for (const [fields, what] of [
    [{ state: 'retrying', reason, fault: 'archive' }, 'query sum is waiting for the archive'],
    [{ state: 'retrying', reason }, 'query sum is retrying'],
    [{ building: { reason, fault: 'archive' } }, 'query sum: its new version is waiting for the archive'],
    [
      { building: { reason: 'parked', hasTooManyParked: true } },
      'query sum: its new version cannot take over',
    ],
  ])
    t.equal(describeQueryStall({ ...statusOf({}), ...fields }).what, what)
})
