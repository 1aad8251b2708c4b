// Converts a Standard Schema to JSON Schema, for documentation and forms.
import type { StandardJSONSchemaV1, StandardSchemaV1 } from '@standard-schema/spec'
import { messageOf } from '../errors.ts'

/** Returns undefined if the schema's library does not support the conversion, which is optional in Standard Schema. */
export function toJsonSchema(schema: StandardSchemaV1): object | undefined {
  const { jsonSchema } = schema['~standard'] as Partial<StandardJSONSchemaV1.Props>
  if (jsonSchema === undefined) return undefined
  try {
    const { $schema: _, ...made } = jsonSchema.input({
      target: 'draft-2020-12',
      // This zod option lets a part that JSON Schema cannot express accept anything.
      libraryOptions: { unrepresentable: 'any' },
    })
    return made
  } catch (error) {
    const why = messageOf(error)
    return { description: `Its schema cannot be shown as JSON Schema: ${why}` }
  }
}
