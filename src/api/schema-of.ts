// Helpers for HTTP API schemas. The compiler checks each schema against its type, so they cannot diverge.
import { z } from 'zod'

/** Each registered schema appears under its id in `components.schemas` of the OpenAPI document. */
export const schemas = z.registry<{ readonly id: string; readonly description?: string }>()

/** Gives a schema its name in the document. */
export function named<Schema extends z.ZodType>(id: string, schema: Schema): Schema {
  schemas.add(schema, { id })
  return schema
}

/**
 * Gives a schema its name, and does not compile unless it describes `Type`, all of it and nothing else:
 * `schemaOf<NodeStatus>()('NodeStatus', z.object({ … }))`.
 */
export const schemaOf =
  <Type>() =>
  <Schema extends z.ZodType<Writable<Type>>>(
    id: string,
    schema: Schema &
      (Writable<Type> extends z.output<Schema> ? unknown : 'the schema wants what is not there'),
  ): Schema =>
    named<Schema>(id, schema)

/** Removes `readonly` recursively, because schemas cannot express it. */
type Writable<Type> = unknown extends Type
  ? Type
  : Type extends readonly (infer Item)[]
    ? Writable<Item>[]
    : Type extends object
      ? { -readonly [Key in keyof Type]: Writable<Type[Key]> }
      : Type

/** A whole number from 0 on. */
export const count = (): z.ZodInt => z.int().min(0)
/** ISO 8601 in UTC. */
export const time = (): z.ZodISODateTime => z.iso.datetime()
