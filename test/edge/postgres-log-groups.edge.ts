// examples/school, unchanged, with the log in a real PostgreSQL. The database alone must keep the group and its unique values.
import { join } from 'node:path'
import t from 'tap'
import { partitionOfGroup } from '../../src/core/partitions/partition-of.ts'
import { createNode, defineAggregate, postgresLog } from '../../src/index.ts'
import { startPostgres } from '../support/postgres-server.ts'

t.setTimeout(180_000)

const partitions = 4
const patient = { timeoutMs: 60_000 }
const codesOf = outcomes => outcomes.map(({ type, code }) => code ?? type).sort()

t.test('the rules of a named group hold, also on a node that has lost its disk', async t => {
  const server = await startPostgres()
  const start = () =>
    createNode({
      topic: 'school',
      dataDirectory: null,
      partitions,
      mdns: false,
      configDirectory: join(import.meta.dirname, '../../examples/school/config'),
      store: postgresLog({ connectionString: server.connectionString }),
      keysStore: server.connectionString,
    })
  let node = await start()
  t.teardown(() => node.close().finally(() => server.stop()))
  const register = (id, name = id) =>
    node.execute('student', id, { type: 'Register', data: { email: `${name}@example.org` } }, patient)
  const enrol = id => node.execute('course', 'maths', { type: 'Enrol', data: { student: id } }, patient)

  await node.execute('course', 'maths', { type: 'Offer', data: { seats: 2 } }, patient)
  const twins = await Promise.all([register('dan', 'twin'), register('eve', 'twin')])
  t.same(codesOf(twins), ['accepted', 'claimed'])
  const names = ['ann', 'bob', 'cyd']
  for (const name of names) await register(name)
  t.same(codesOf(await Promise.all(names.map(enrol))), ['accepted', 'accepted', 'course_full'])

  await node.close()
  node = await start()
  t.match(await register('fay', 'ann'), { code: 'claimed' })
  const { state, position } = await node.loadAggregate('course', 'maths', patient)
  t.equal(position.partition, partitionOfGroup('school', partitions))
  for (const name of names) {
    const { courses } = (await node.loadAggregate('student', name, patient)).state
    t.same(courses, state.enrolled.includes(name) ? ['maths'] : [])
  }
})

const cell = defineAggregate({
  type: 'cell',
  grouped: 'sheet',
  emptyState: { total: 0 },
  handle(_state, { data: { size = 0, events } }, { group }) {
    for (let at = 0; at < size; at += 1) group.execute('cell', `c${at}`, { type: 'Add', data: { events: 9 } })
    return Array.from({ length: events }, () => ({ type: 'Added', data: {} }))
  },
  apply: ({ total }) => ({ total: total + 1 }),
})

t.test('a command with 1,000 other members and 10,000 events is stored whole, and only once', async t => {
  const server = await startPostgres()
  const start = () =>
    createNode({
      topic: 'sheet',
      dataDirectory: null,
      partitions,
      mdns: false,
      aggregates: [cell],
      store: postgresLog({ connectionString: server.connectionString }),
    })
  let node = await start()
  t.teardown(() => node.close().finally(() => server.stop()))
  const command = { type: 'Add', data: { size: 1000, events: 1000 } }
  const send = commandId => node.execute('cell', 'top', command, { ...patient, commandId })

  // The router resends a command after three real seconds, so `replayed` depends on the machine. The sequences do not.
  t.match(await send('first'), { type: 'accepted', sequence: 1000 })
  await node.close()
  node = await start()
  t.match(await send('first'), { type: 'accepted', sequence: 1000, replayed: true })
  t.match(await send('second'), { type: 'accepted', sequence: 2000 })
  for (const id of ['c0', 'c500', 'c999'])
    t.same((await node.loadAggregate('cell', id, patient)).state, { total: 18 })
})
