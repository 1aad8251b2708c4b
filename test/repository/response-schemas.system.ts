// The generator of the response schemas. `npm run check` compares its output with the committed file.
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { generateSchemas } from '../../tools/api-docs/response-schemas.ts'

const generate = (t: Test, source: string) =>
  JSON.parse(
    generateSchemas(join(t.testdir({ 'a.ts': `${source}\nexport interface RequestParts {}` }), 'a.ts')),
  )

t.test('fields, docstrings and tags become a schema', async t => {
  const schemas = generate(
    t,
    `/** A part. */
    interface Part { readonly share?: number | undefined }
    export interface Responses {
      Part: Part
      Whole: {
        /** Its {@link Part}
         * or null. */
        part: Part | null
        /** The versions. @count @minimum 1 */
        versions: readonly number[]
        /** @format date-time */
        time?: string
        /** @count */
        progress: { done: number }
        /** @count @record */
        waits: Partial<Record<'b' | 'a', number>>
        state: 'on' | 'off'
      }
    }`,
  )
  const count = { type: 'integer', minimum: 0 }
  t.strictSame(schemas, {
    Part: { type: 'object', properties: { share: { type: 'number' } }, description: 'A part.' },
    Whole: {
      type: 'object',
      properties: {
        part: {
          anyOf: [{ $ref: '#/components/schemas/Part' }, { type: 'null' }],
          description: 'Its `Part` or null.',
        },
        versions: { type: 'array', items: { type: 'integer', minimum: 1 }, description: 'The versions.' },
        time: { type: 'string', format: 'date-time' },
        progress: { type: 'object', properties: { done: count }, required: ['done'] },
        waits: {
          type: 'object',
          propertyNames: { type: 'string', enum: ['a', 'b'] },
          additionalProperties: count,
        },
        state: { type: 'string', enum: ['off', 'on'] },
      },
      required: ['part', 'versions', 'progress', 'waits', 'state'],
    },
  })
})

t.test('a type that is not JSON is refused with the name of its field', async t => {
  t.throws(
    () => generate(t, 'export interface Responses { A: { size: bigint } }'),
    /size in .*a\.ts has the type bigint, which has no JSON Schema/,
  )
})
