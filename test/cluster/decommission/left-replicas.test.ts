// When a replica that moved away is set at rest, when its log is deleted, and when it must not be.
import t from 'tap'
import { emptyClusterState } from '../../../src/cluster/cluster-state.ts'
import { createLeftReplicas } from '../../../src/cluster/decommission/left-replicas.ts'
import type { GroupConfiguration } from '../../../src/cluster/moves/replica-survey.ts'
import { silentLog } from '../../../src/core/log.ts'
import type { RaftStatus } from '../../../src/raft/raft.ts'

const self = 'x/s'
const away = { voters: ['a/s', 'b/s'], learners: [] }

type Status = Pick<RaftStatus, 'lastIndex' | 'configurationIndex' | 'role'>

function watched(status: Status, index: number) {
  const world = {
    nowMs: 0,
    level: 2,
    /** What the leader says. */
    configuration: away,
    awake: [1],
    rested: [] as number[],
    givenUp: [] as number[],
    /** The next look, until it is over. */
    look: async (): Promise<void> => {},
  }
  const left = createLeftReplicas({
    clock: {
      now: () => world.nowMs,
      wallTime: () => 0,
      soon: () => () => {},
      after(_ms, action) {
        whenScheduled()
        world.look = () => {
          const { promise, resolve } = Promise.withResolvers<void>()
          // It schedules itself again when it has looked.
          whenScheduled = resolve
          action()
          return promise
        }
        return () => {}
      },
    },
    log: silentLog,
    self,
    state: () => ({ ...emptyClusterState, level: world.level, wanted: new Map([[1, away]]) }),
    survey: {
      async gather() {
        const { configuration } = world
        const seating = { partition: 1, term: 7, isSure: true, leader: 'a', index, configuration }
        return new Map<number, readonly GroupConfiguration[]>([[1, [seating]]])
      },
    },
    partitions: () => world.awake,
    statusOf: () => ({ ...status, id: self }) as RaftStatus,
    rest(partition) {
      world.awake = []
      world.rested.push(partition)
    },
    giveUp: partition => void world.givenUp.push(partition),
    restMsMin: 16_000,
  })
  let whenScheduled = (): void => {}
  left.start()
  return world
}

/** What is at rest after one look. */
async function rested(status: Status, index: number): Promise<readonly number[]> {
  const world = watched(status, index)
  await world.look()
  return world.rested
}

t.test('one that ends before its removal, or with it, rests', async t => {
  t.same(await rested({ role: 'follower', lastIndex: 9, configurationIndex: 2 }, 10), [1])
  t.same(await rested({ role: 'follower', lastIndex: 10, configurationIndex: 10 }, 10), [1])
})

t.test('one that went on alone as a leader of old, and was removed meanwhile, rests', async t => {
  t.same(await rested({ role: 'pre-candidate', lastIndex: 25, configurationIndex: 2 }, 10), [1])
})

t.test('one that has a later configuration was perhaps taken back, and does not rest', async t => {
  t.same(await rested({ role: 'follower', lastIndex: 12, configurationIndex: 11 }, 10), [])
})

t.test('the log of one that rests is deleted when nobody needs it any more', async t => {
  const world = watched({ role: 'follower', lastIndex: 9, configurationIndex: 2 }, 10)
  const givenUpAt = async (nowMs: number): Promise<readonly number[]> => {
    world.nowMs = nowMs
    await world.look()
    return world.givenUp
  }
  t.same(await givenUpAt(0), [], 'it rests from now on')
  t.same(await givenUpAt(15_999), [], 'a message may be under way')
  world.configuration = { voters: ['a/s'], learners: [] }
  t.same(await givenUpAt(21_000), [], 'the move is not over')
  world.configuration = away
  world.awake = [1]
  t.same(await givenUpAt(22_000), [], 'it was taken back meanwhile, and rests again')
  t.same(await givenUpAt(37_000), [])
  t.same(await givenUpAt(38_000), [1])
  t.same(await givenUpAt(99_000), [1], 'once')
})
