// A node reports the parts of schemas that refuse every JSON value, such as `z.date()`, when it loads a definition.
import t from 'tap'
import { z } from 'zod'
import { nonJsonSchemasOfAggregate } from '../../src/core/json/non-json-schemas.ts'
import { defineAggregate, defineAnswer, defineQuery } from '../../src/index.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

const roomWith = (schema: z.ZodType) =>
  defineAggregate({
    type: 'room',
    emptyState: 0,
    commands: { Book: schema },
    handle: () => [],
    apply: state => state,
  })
const fieldsOf = (schema: z.ZodType): readonly string[] =>
  nonJsonSchemasOfAggregate(roomWith(schema)).map(({ field }) => field.replace('commands.Book', ''))

t.test('z.date() is reported in the log and in status, and the node still runs', t =>
  onVirtualTime(t, async world => {
    const stay = z.object({ from: z.date() })
    const room = { ...roomWith(stay), eventSchemas: { Booked: stay } }
    const stays = defineQuery({
      name: 'stays',
      handle() {},
      answer: { since: defineAnswer({ parameters: stay, answer: () => 1 }) },
    })
    const node = await world.start('a', { partitions: 1, aggregates: [room], queries: [stays] })
    const from = new Date(0)
    await t.rejects(node.execute('room', 'r-1', { type: 'Book', data: { from } }), {
      code: 'INVALID_COMMAND',
    })
    await t.rejects(node.query(stays, 'since', { from }), /expected date/)
    await world.advance(20_000)
    const expected = [
      'aggregate room: z.date() in commands.Book.from',
      'aggregate room: z.date() in eventSchemas.Booked.from',
      'query stays: z.date() in answer.since.parameters.from',
    ].map(start => `${start} can never succeed, because the data arrives as JSON`)
    const { problemDetails = [] } = await node.status()
    t.strictSame(
      problemDetails.filter(({ promise }) => promise === 'schemas').map(({ what }) => what),
      expected,
    )
    for (const what of expected)
      t.equal(world.logs.filter(line => line.includes(`${what}; use z.iso.datetime()`)).length, 1, what)
    t.equal(node.readiness().isReady, true)
  }),
)

t.test('nested schemas and other types that JSON lacks are found', async t => {
  const schema = z.object({
    optional: z.date().nullish(),
    list: z.array(z.object({ at: z.date().transform(String) })),
    pair: z.tuple([z.string(), z.bigint()]),
    byName: z.record(z.string(), z.set(z.string())),
    lazy: z.lazy(() => z.map(z.string(), z.string())),
    instance: z.instanceof(Date),
    either: z.union([z.date(), z.bigint()]),
    tagged: z.discriminatedUnion('kind', [
      z.object({ kind: z.literal('now') }),
      z.object({ kind: z.literal('later'), at: z.date() }),
    ]),
  })
  t.strictSame(fieldsOf(schema), [
    '.optional',
    '.list[].at',
    '.pair[1]',
    '.byName.*',
    '.lazy',
    '.instance',
    '.either',
    '.tagged.at',
  ])
})

t.test('schemas that convert JSON or accept it are not reported, and recursion ends', async t => {
  const tree: z.ZodType = z.lazy(() => z.object({ children: z.array(tree) }))
  const endless = (): z.ZodType => z.object({ left: z.lazy(endless), right: z.lazy(endless) })
  const toDate = (text: unknown): Date => new Date(String(text))
  const schema = z.object({
    coerced: z.coerce.date(),
    text: z.iso.datetime(),
    piped: z.string().transform(toDate).pipe(z.date()),
    prepared: z.preprocess(toDate, z.date()),
    decoded: z.codec(z.iso.datetime(), z.date(), { decode: toDate, encode: date => date.toISOString() }),
    either: z.date().or(z.string()),
    json: z.json(),
    tree,
    endless: endless(),
  })
  t.strictSame(fieldsOf(schema), [])
})
