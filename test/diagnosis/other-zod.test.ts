// The search for types that JSON lacks reads zod's private structure, and an application can have any version of zod.
import t from 'tap'
import { z } from 'zod'
import * as mini from 'zod/mini'
import * as z3 from 'zod/v3'
import { nonJsonSchemasOfAggregate } from '../../src/core/json/non-json-schemas.ts'
import { defineAggregate } from '../../src/index.ts'
import { onVirtualTime } from '../support/virtual-cluster.ts'

const roomWith = Book =>
  defineAggregate({
    type: 'room',
    emptyState: 0,
    commands: { Book },
    handle: () => [],
    apply: state => state,
  })
const uncheckedIn = schema =>
  nonJsonSchemasOfAggregate(roomWith(schema)).flatMap(({ field, isUnchecked }) => (isUnchecked ? field : []))

/** Validates like the schema, but has other private fields. */
const changed = (schema: z.ZodType, fields: object) => ({
  '~standard': schema['~standard'],
  safeParse: schema.safeParse,
  ...fields,
})
const stay = z.object({ from: z.date() })

t.test('a zod with another structure is reported as unchecked', async t => {
  for (const fields of [
    {},
    { _zod: { def: { kind: 'object' } } },
    { _zod: { def: { type: 'object', fields: {} } } },
  ])
    t.strictSame(uncheckedIn(changed(stay, fields)), ['commands.Book'])
})

t.test('the installed zod, zod 3 and other libraries are not', async t => {
  const text = z.string()
  const parts = [
    z.array(text),
    z.tuple([]),
    z.record(text, text),
    text.or(z.null()),
    text.optional(),
    text.pipe(text),
    z.lazy(() => text),
  ]
  const known = [
    z.object({ ...parts }),
    mini.object({ id: mini.string() }),
    z3.object({ id: z3.string() }),
    { '~standard': stay['~standard'] },
  ]
  t.strictSame(known.flatMap(uncheckedIn), [])
})

t.test('a node runs with such a zod, and says in its status that it cannot check it', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { partitions: 1, aggregates: [roomWith(changed(stay, {}))] })
    await world.advance(20_000)
    const { problemDetails = [] } = await node.status()
    t.strictSame(
      problemDetails.filter(({ promise }) => promise === 'schemas').map(({ what }) => what),
      ['aggregate room: this version of zod cannot be checked for types that JSON lacks, such as z.date()'],
    )
    t.equal(node.readiness().isReady, true)
  }),
)
