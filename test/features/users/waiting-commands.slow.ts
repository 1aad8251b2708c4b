// A user's command is decided only while the check of its permission holds, wherever it has waited.
import t from 'tap'
import { usersOf } from '../../../src/api/access/users-api.ts'
import { callerOfSession } from '../../../src/server/users/user-caller.ts'
import { executeAsUser } from '../../../src/server/users/user-commands.ts'
import { leaderOf, startCluster } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { desk, ticket } from './help-desk.ts'
import { memberRules, setMembers, withMembers } from './organisations.ts'
import { provider } from './served-users.ts'

async function start(world, { isRemote, users = memberRules, queries = [] }) {
  const nodes = await startCluster(world, 3, { ...withMembers, users, queries })
  await setMembers(nodes[0], 'acme', { ann: 'admin' })
  const { position } = await nodes[0].execute('ticket', 'acme/0', { type: 'Open' })
  const leader = leaderOf(world, position.partition)
  const entry = isRemote ? nodes.find(({ peerId }) => peerId !== leader.peerId) : leader
  const session = await world.outside(async () =>
    usersOf(entry).sessionOf(await provider.sign({ sub: 'ann' })),
  )
  const { host } = leader.parts
  const { execute } = host
  /** The waits of the next attempts on the leader. */
  const waitsMs: number[] = []
  const attempts: string[] = []
  host.execute = async (partition, command) => {
    if (command.user === undefined) return await execute(partition, command)
    attempts.push(command.commandId)
    await world.advance(waitsMs.shift() ?? 0)
    return await execute(partition, command)
  }
  return {
    leader,
    position,
    waitsMs,
    attempts,
    remove: () => setMembers(leader, 'acme', {}),
    open: (options = {}) =>
      executeAsUser(
        { caller: callerOfSession(session), session },
        { type: 'ticket', id: 'acme/1', command: 'Open' },
        { commandId: 'open-1', ...options },
        sent => entry.execute('ticket', 'acme/1', { type: 'Open' }, sent),
      ).then(
        outcome => outcome.type,
        error => error.code,
      ),
    async storedEvents() {
      await world.advance(10_000)
      return (await leader.loadEvents('ticket', 'acme/1')).length
    },
  }
}

for (const isRemote of [false, true]) {
  const where = isRemote ? 'on another node' : 'on the receiving node'
  const rows = [
    ['a member is checked again, and the command is stored once', { waitMs: 2500 }, ['accepted', 1, 2]],
    ['a removed member is refused', { waitMs: 2100, isRemoved: true }, ['FORBIDDEN', 0, 1]],
    [
      'the age of the cached state counts',
      { ageMs: 1200, waitMs: 900, isRemoved: true },
      ['FORBIDDEN', 0, 1],
    ],
    [
      'the outcome is unknown while an attempt runs',
      { waitMs: 6000, isRemoved: true },
      ['OUTCOME_UNKNOWN', 0, 1],
    ],
  ]
  for (const [claim, { ageMs = 0, waitMs, isRemoved = false }, expected] of rows)
    t.test(`after a wait ${where}, ${claim}`, t =>
      onVirtualTime(t, async world => {
        const { open, remove, waitsMs, attempts, storedEvents } = await start(world, { isRemote })
        // This is refused by the leader, and leaves the tenant's state in the cache.
        t.equal(await open({ commandId: 'first', expectedSequence: 9 }), 'SEQUENCE_CONFLICT')
        attempts.length = 0
        await world.advance(ageMs)
        waitsMs.push(waitMs)
        const result = open()
        if (isRemoved) await remove()
        t.same([await result, await storedEvents(), attempts.length], expected)
        t.equal(new Set(attempts).size, 1, 'all attempts have one command id')
      }),
    )
}

t.test('a command that waits for the global order is refused within two seconds of the removal', t =>
  onVirtualTime(t, async world => {
    const queries = [{ ...desk, order: 'cluster' }]
    const { open, remove, position, storedEvents } = await start(world, { isRemote: true, queries })
    await world.advance(2000)
    const result = open({ after: `${position.partition === 1 ? 2 : 1}:1000` })
    await remove()
    const removedMs = world.clock.now()
    t.equal(await result, 'FORBIDDEN')
    t.ok(world.clock.now() - removedMs <= 2000)
    t.equal(await storedEvents(), 0)
  }),
)

t.test('a grant that depends on no aggregate sets no time limit', t =>
  onVirtualTime(t, async world => {
    const users = { ...memberRules, may: (_, allow) => [allow.execute(ticket, allow.anyId, ['Open'])] }
    const { open, waitsMs, attempts } = await start(world, { isRemote: true, users })
    waitsMs.push(2500)
    t.same([await open(), attempts.length], ['accepted', 1])
  }),
)
