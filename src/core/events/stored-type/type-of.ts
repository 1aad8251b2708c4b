// Finds the stored type of a schema, by the schema's library.
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { arkShape } from './ark-shape.ts'
import { StoredType } from './stored-type.ts'
import { valibotShape } from './valibot-shape.ts'
import { zodShape } from './zod-shape.ts'

const libraries = new Map([
  ['zod', zodShape],
  ['valibot', valibotShape],
  ['arktype', arkShape],
])

const types = new WeakMap<StandardSchemaV1, StoredType>()

export const typeOf = (schema: StandardSchemaV1): StoredType =>
  types.getOrInsertComputed(
    schema,
    () =>
      new StoredType(
        () => libraries.get(schema['~standard'].vendor)?.(schema, typeOf) ?? { type: 'opaque', schema },
        schema,
      ),
  )
