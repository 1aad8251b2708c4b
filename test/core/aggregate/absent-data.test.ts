// A command without data reaches an aggregate whose schema allows that.
import t from 'tap'
import { z } from 'zod'
import { defineAggregate } from '../../../src/index.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const size = z.object({ size: z.number() })
const thing = defineAggregate({
  type: 'thing',
  emptyState: {},
  commands: {
    Void: z.void(),
    Optional: size.optional(),
    Default: size.default({ size: 5 }),
    Nullable: z.string().nullable(),
    Partial: size.partial().optional(),
    Required: size,
    Coerced: z.coerce.number(),
    Ambiguous: z.string().nullable().default('ann'),
    Unwrapped: z.preprocess(({ inner }) => inner, size),
  },
  handle: (_state, { data }) => ({ type: 'Received', data: { data } }),
  apply: state => state,
})

t.test('the schema decides what absent data means', t =>
  onVirtualTime(t, async world => {
    const node = await world.start('a', { partitions: 1, aggregates: [thing] })
    const received = async (type: string, data?: unknown) =>
      (await node.execute('thing', 't', { type, data })).events[0].data.data
    t.equal(await received('Void'), undefined)
    t.equal(await received('Optional'), undefined)
    t.strictSame(await received('Default'), { size: 5 })
    t.equal(await received('Nullable', null), null)
    t.strictSame(await received('Partial'), {})
    for (const type of ['Required', 'Coerced', 'Ambiguous', 'Unwrapped'])
      await t.rejects(received(type), { code: 'INVALID_COMMAND' }, type)
    await t.rejects(received('Default', { sise: 1 }), { code: 'INVALID_COMMAND' })
  }),
)
