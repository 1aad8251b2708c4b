// The changes of a schema that refuse what running clients send.
import t from 'tap'
import { breakingChanges } from '../../../src/offline/check/schema-changes.ts'
import { z } from '../../../src/zod.ts'

const of = (value: z.ZodType) => z.object({ a: value })
const tagged = (card: z.ZodRawShape) =>
  z.discriminatedUnion('by', [
    z.object({ by: z.literal('cash') }),
    z.object({ by: z.literal('card'), ...card }),
  ])
function tree(fields: z.ZodRawShape): z.ZodType {
  const node = z.object({ ...fields, children: z.lazy(() => z.array(node)) })
  return node
}
const withoutJsonSchema = ({ '~standard': { validate } }: z.ZodType) => ({
  '~standard': { version: 1 as const, vendor: 'other', validate },
})

t.test('changes that refuse old data are named', async t => {
  for (const [old, next, ...expected] of [
    [z.object({}), of(z.string()), 'now requires the field a'],
    [of(z.string().default('')), of(z.string()), 'now requires the field a'],
    [of(z.array(z.object({}))), of(z.array(of(z.int()))), 'now requires the field a.*.a'],
    [of(z.string()), of(z.number()), 'no longer accepts every string in the field a'],
    [of(z.string().nullable()), of(z.string()), 'no longer accepts null in the field a'],
    [of(z.enum(['x', 'y'])), of(z.enum(['x', 'z'])), 'no longer accepts "y" in the field a'],
    [of(z.int()), z.strictObject({}), 'no longer accepts the field a'],
    [tagged({}), tagged({ pin: z.string() }), 'now requires the field pin'],
    [tree({}), tree({ id: z.string() }), 'now requires the field id'],
    [
      withoutJsonSchema(of(z.int())),
      withoutJsonSchema(of(z.int()).extend({ b: z.int() })),
      'now requires the field b',
    ],
    [null, of(z.int()), 'now requires the field a'],
  ] as const)
    t.same(breakingChanges(old, next), expected)
})

t.test('changes that accept old data, or only change a limit, are not', async t => {
  for (const [old, next] of [
    [z.object({}), of(z.string().optional())],
    [z.object({}), of(z.string().default(''))],
    [of(z.int()), z.object({})],
    [of(z.int()), of(z.number().min(5))],
    [of(z.enum(['x'])), of(z.string())],
    [of(z.boolean()), of(z.union([z.boolean(), z.string()]))],
    [of(z.int()), z.union([z.object({ b: z.int() }), of(z.int())])],
    [tagged({ pin: z.string() }), tagged({ pin: z.string() })],
    [tree({}), tree({})],
  ] as const)
    t.same(breakingChanges(old, next), [])
})
