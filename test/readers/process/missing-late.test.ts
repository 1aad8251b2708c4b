// In development, a timer for a date without `late` is pointed out when it is set.
import t from 'tap'
import { after, at, defineProcess, every, send } from '../../../src/index.ts'
import { add, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const [date, command, name] = ['2030-01-01T00:00:00Z', send('counter', 'other', add(1)), 'hold']
const processes = Object.entries({
  bare: () => at(date, command, { name }),
  since: event => after('1h', command, { since: event }),
  forever: () => at(date, command, { late: 'forever' }),
  never: () => at(date, command, { late: '0s' }),
  skipping: () => at(date, command, { skipAfter: '1h' }),
  delay: () => after('1h', command),
  schedule: () => every('1h', command, { name }),
}).map(([name, timerOf]) =>
  defineProcess({
    name,
    emptyState: {},
    correlate: event => event.aggregate.id,
    react: (_, event) => [timerOf(event)],
  }),
)

async function warningsAfter(world, node, ids) {
  for (const id of ids) await node.execute('counter', id, add(1))
  await world.advance(1000)
  return world.logs
    .flatMap(line => /process\/(.*) has a date but no late option/.exec(line)?.[1] ?? [])
    .sort()
}

t.test('dev warns once for each version of the code, and status stays healthy', t =>
  onVirtualTime(t, async world => {
    const node = await startMember(world, 'a', { processes: processes.slice(1), partitions: 1, reload: true })
    const save = () => node.parts.reactions.reloadProcess({ definition: processes[0], file: 'bare.ts' })
    save()
    const expected = ['bare: the timer hold', 'since: a timer']
    t.same(await warningsAfter(world, node, ['a', 'b']), expected)
    t.same((await node.status()).problems, [])
    save()
    t.same(await warningsAfter(world, node, ['c']), [expected[0], ...expected])
  }),
)

t.test('other nodes do not warn', t =>
  onVirtualTime(t, async world => {
    t.same(await warningsAfter(world, await startMember(world, 'a', { processes, partitions: 1 }), ['a']), [])
  }),
)
