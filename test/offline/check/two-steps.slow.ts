// The first of two deployments passes without `--accept`, while both steps at once, or a field that is lost, fail.
import t from 'tap'
import { edited, runShop, shop, textsOf, without } from './shop.ts'

const writing = "({ type: type === 'Open' ? 'Opened' : 'Expired', data })"
const opening = (event: string) =>
  ['aggregates', writing, `type === 'Open' ? ${event} : { type: 'Expired', data }`] as const
const withStep = edited(shop, [
  'aggregates',
  'events:',
  'upcast: { Opened: [data => ({ note: null, ...data })] }, events:',
])
const acceptingNote = [
  'aggregates',
  'email: z.string()',
  'email: z.string(), note: z.string().optional()',
] as const
const renamed = edited(
  shop,
  ['', 'Opened', 'Placed'],
  ['aggregates', 'events:', "upcast: { Opened: { to: 'Placed' } }, events:"],
)
const withClosed = {
  ...without(shop, 'aggregates'),
  'aggregates/order.ts': `${shop['aggregates/order.js'].replace("'Expired'],", "'Expired', 'Closed'],")}
    export type Closed = { type: 'Closed' }`,
}
const newVersion = 'aggregate order: may write version 2 of the event Opened, which the old code cannot read'
const newName = 'aggregate order: may write the event Placed, which the old code cannot read'

t.test('the check sees what handle writes', async t => {
  const { check } = await runShop(t)
  for (const [what, files, failures] of [
    [
      'an upcast step, and the old version',
      edited(withStep, opening("{ type: 'Opened', data, version: 1 }")),
      [],
    ],
    [
      'a computed type with the old version',
      edited(withStep, opening("{ version: 1, type: type + 'ed', data }")),
      [],
    ],
    ['an upcast step, and the new version', withStep, [newVersion]],
    [
      'a computed type with the new version',
      edited(withStep, opening("{ type: type + 'ed', data }")),
      [newVersion],
    ],
    [
      'the new version in a branch that no trial reaches',
      edited(
        withStep,
        opening("data.cents === 99 ? { type: 'Opened', data } : { type: 'Opened', version: 1, data }"),
      ),
      [newVersion],
    ],
    ['a new name, and the old one written', edited(renamed, ['aggregates', "? 'Placed'", "? 'Opened'"]), []],
    ['a new event that only a type names', withClosed, []],
    ['a new name that is written', renamed, [newName]],
    [
      'a new field that the old version keeps',
      edited(withStep, acceptingNote, opening("{ type: 'Opened', version: 1, data }")),
      [],
    ],
    [
      'a new field that the old version loses',
      edited(withStep, acceptingNote, opening("{ type: 'Opened', version: 1, data: { cents: data.cents } }")),
      [
        'aggregate order: the command Open accepts the new field note, but loses its value, because it still writes an older version of Opened',
      ],
    ],
  ] as const) {
    const report = await check(files)
    t.strictSame([report.code, textsOf(report, 'failed')], [failures.length, failures], what)
  }
})

t.test('a new reader may send a new command if nothing writes its event yet', async t => {
  const { check } = await runShop(t)
  const firstStep = edited(
    shop,
    ['aggregates', "'Expired'],", "'Expired', 'Flagged'],"],
    ['aggregates', 'Expire: z', 'Screen: z.object({}), Expire: z'],
  )
  const sending = "event => send('order', event.aggregate.id, { type: 'Screen' })"
  const withReaders = (files, eventTypes: string) => ({
    ...files,
    'handlers/screen.js': `import { defineActivity, send } from 'glyn-node'
      export default defineActivity({ name: 'screen', filter: { eventTypes: ${eventTypes} }, handle: ${sending} })`,
    'processes/review.js': `import { defineProcess, send } from 'glyn-node'
      export default defineProcess({ name: 'review', filter: { eventTypes: ${eventTypes} }, emptyState: {},
        correlate: () => 'all', react: (_, flagged) => (${sending})(flagged) })`,
  })
  t.strictSame(textsOf(await check(withReaders(firstStep, "['Flagged']")), 'failed'), [])
  const refused = [/^process review: sends the command Screen/, /^handler screen: sends the command Screen/]
  t.match(textsOf(await check(withReaders(firstStep, "['Flagged', 'Expired']")), 'failed'), refused)
  const bothSteps = edited(firstStep, ['aggregates', "? 'Opened' : 'Expired'", "? 'Opened' : 'Flagged'"])
  t.match(textsOf(await check(withReaders(bothSteps, "['Flagged']")), 'failed'), [
    /may write the event Flagged/,
    ...refused,
  ])
})

t.test('a risk and an unchecked part fail without a flag, until they are accepted', async t => {
  const { check } = await runShop(t)
  const withoutCommand = edited(shop, ['aggregates', 'Open: z.object', 'Place: z.object'])
  t.equal((await check(withoutCommand)).code, 1)
  t.equal((await check(withoutCommand, '--accept clients:order')).code, 0)
  const unlisted = edited(shop, ['aggregates', "events: ['Opened', 'Expired'],", ''])
  t.equal((await check(unlisted)).code, 1)
  t.equal((await check(unlisted, '--accept unchecked:order')).code, 0)
})

t.test('an unknown field of an event or an action fails', async t => {
  const { check } = await runShop(t)
  const mistaken = edited(
    shop,
    ['aggregates', ": 'Expired', data })", ": 'Expired', data, metadata: {} })"],
    ['processes', "{ name: 'hold' })]", "{ nmae: 'hold' })]"],
  )
  t.match(textsOf(await check(mistaken), 'failed'), [
    /^aggregate order: the command Open fails: metadata is not a field of an event/,
    /^aggregate order: the command Expire fails/,
    /^process hold: throws at .*nmae is not an option of after/,
  ])
})
