// A command that tries many taken values with `group.try` gets its outcome with a linear number of attempts.
import t from 'tap'
import { defineAggregate } from '../../../src/index.ts'
import { type Member, startCluster } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

let attempts = 0

const member = defineAggregate({
  type: 'member',
  grouped: 'club',
  emptyState: { name: '' },
  handle(_state, { data }) {
    attempts += 1
    return { type: 'Registered', data }
  },
  apply: (_state, { data }) => data,
  claims: ({ name }) => (name === '' ? [] : [name]),
  subject: (_event, id) => id,
  personal: { Registered: { name: token => token } },
})

/** Gives each prefix its first free number. Beyond `last`, it names an unknown type or fails. */
const desk = defineAggregate({
  type: 'desk',
  grouped: 'club',
  emptyState: {},
  handle(_state, { data: { prefixes, last = Number.POSITIVE_INFINITY, beyond } }, { id, group }) {
    const numbers = prefixes.map((prefix: string) => {
      for (let number = 1; number <= last; number += 1) {
        const command = { type: 'Register', data: { name: `${prefix}${number}` } }
        if (group.try('member', `${id}-${prefix}`, command) === undefined) return number
      }
      if (beyond === 'unknown type') group.state('unknown', 'x')
      throw new Error('no name is free')
    })
    return { type: 'Admitted', data: { numbers } }
  },
  apply: state => state,
})
const options = { aggregates: [member, desk], partitions: 4 }

const register = (node: Member, name: string, id = `holder-${name}`) =>
  node.execute('member', id, { type: 'Register', data: { name } })

async function take(node: Member, prefix: string, length: number): Promise<void> {
  await Promise.all(Array.from({ length }, (_, at) => register(node, `${prefix}${at + 1}`)))
}

async function admit(node: Member, id: string, data: object): Promise<readonly number[]> {
  attempts = 0
  const { events } = await node.execute('desk', id, { type: 'Admit', data })
  return events[0].data.numbers
}

t.test('300 taken names cost fewer than 3,000 attempts, and the first free one is reserved', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', options)
    await take(node, 'ann', 300)
    await register(node, 'ann302')
    t.same(await admit(node, 'one', { prefixes: ['ann'] }), [301])
    t.ok(attempts < 3000, `${attempts} attempts`)
    t.match(await register(node, 'ann301'), { code: 'claimed' })
    t.match(await register(node, 'ann303'), { type: 'accepted' }, 'a guess reserves nothing')
    await register(node, '', 'holder-ann77')
    t.same(await admit(node, 'two', { prefixes: ['ann'] }), [77])
  }),
)

t.test('several loops of one command advance together', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', options)
    const lengths = [40, 0, 3, 40, 1, 17, 40, 0]
    const prefixes = lengths.map((_, at) => `p${at}-`)
    for (const [at, prefix] of prefixes.entries()) await take(node, prefix, lengths[at])
    t.same(
      await admit(node, 'one', { prefixes }),
      lengths.map(length => length + 1),
    )
    t.ok(attempts < 1200, `${attempts} attempts`)
  }),
)

for (const beyond of ['unknown type', 'failure'])
  t.test(`an error that only a wrong guess reaches does not fail the command: ${beyond}`, t =>
    onVirtualTime(t, async world => {
      const node = await world.start('a', options)
      await take(node, 'ann', 9)
      const data = { prefixes: ['ann'], last: 10, beyond }
      t.same(await admit(node, 'one', data), [10])
      await t.rejects(admit(node, 'two', data), /no aggregate type "unknown"|no name is free/)
    }),
  )

t.test('concurrent commands get different names', t =>
  onVirtualTime(t, async world => {
    const nodes = await startCluster(world, 3, options)
    await take(nodes[0], 'ann', 10)
    const results = await Promise.all(
      Array.from({ length: 6 }, (_, at) => admit(nodes[at % 3], `d${at}`, { prefixes: ['bob', 'ann'] })),
    )
    const sorted = (at: number) => results.map(numbers => numbers[at]).sort((a, b) => a - b)
    t.same(sorted(0), [1, 2, 3, 4, 5, 6])
    t.same(sorted(1), [11, 12, 13, 14, 15, 16])
  }),
)
