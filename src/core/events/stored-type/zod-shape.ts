// Reads the structure of a schema of zod 4 or zod 3.
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { validateSync } from '../../json/schema-issues.ts'
import { withDefault } from './fill.ts'
import {
  accepts,
  convertedBy,
  listedValues,
  objectOf,
  objectWith,
  optional,
  present,
  recordOf,
  type Shape,
  type TypeOf,
} from './stored-type.ts'
import { defaultInput } from './zod-default.ts'
import { templateShape } from './zod-template.ts'

type Part = 'innerType' | 'element' | 'keyType' | 'valueType' | 'left' | 'right' | 'in' | 'out'

/** The definition of a schema of zod 4. Its `type` says which fields it has. */
interface Definition extends Readonly<Record<Part, StandardSchemaV1>> {
  readonly type: string
  readonly coerce?: boolean
  readonly shape: Readonly<Record<string, StandardSchemaV1>>
  readonly catchall?: StandardSchemaV1
  readonly items: readonly StandardSchemaV1[]
  readonly rest?: StandardSchemaV1 | null
  readonly options: readonly StandardSchemaV1[]
  readonly partial?: boolean
  readonly mode?: string
  readonly values?: readonly unknown[]
  readonly defaultValue: unknown
  readonly transform?: unknown
  readonly fn: (value: unknown) => unknown
  readonly getter: () => StandardSchemaV1
}

interface Zod3Definition extends Omit<Definition, 'type' | 'shape' | 'defaultValue'> {
  readonly typeName?: string
  readonly type: StandardSchemaV1
  readonly schema: StandardSchemaV1
  readonly value: unknown
  readonly effect: { readonly type: string; readonly transform: (value: unknown, context: object) => unknown }
  readonly shape: () => Definition['shape']
  readonly defaultValue: () => unknown
}

interface ZodSchema extends StandardSchemaV1 {
  readonly _zod?: { readonly def?: Definition; readonly values?: ReadonlySet<unknown> }
  readonly _def?: Zod3Definition
}

/** Returns undefined for a version of zod whose structure is unknown. */
export function zodShape(schema: ZodSchema, typeOf: TypeOf): Shape | undefined {
  if (schema._zod?.def !== undefined) return shapeOf(schema, schema._zod.def, typeOf)
  return schema._def?.typeName === undefined ? undefined : zod3Shape(schema, schema._def, typeOf)
}

function shapeOf(schema: ZodSchema, definition: Definition, typeOf: TypeOf): Shape {
  const { type, coerce, innerType } = definition
  switch (type) {
    case 'any':
    case 'unknown':
      return { type: 'any' }
    case 'string':
      return coerce ? present : { type: 'basic', name: type }
    // Code would compute with a coerced number or boolean, so it must be stored as one.
    case 'number':
    case 'boolean':
      return { type: 'basic', name: type }
    case 'enum':
    case 'literal':
      return { type: 'values', values: [...(schema._zod?.values ?? definition.values ?? [])] }
    case 'null':
      return { type: 'values', values: [null] }
    case 'undefined':
    case 'void':
      return { type: 'values', values: [undefined] }
    case 'never':
      return { type: 'values', values: [] }
    case 'custom':
      return { type: 'checked', check: definition.fn }
    case 'optional':
      return optional(typeOf(innerType))
    case 'nullable':
      return { type: 'or', values: [null], inner: typeOf(innerType) }
    case 'nonoptional':
      return { type: 'except', values: [undefined], inner: typeOf(innerType) }
    case 'default':
      return withDefault(typeOf(innerType), () => defaultInput(innerType, definition.defaultValue, typeOf))
    case 'prefault':
      return withDefault(typeOf(innerType), () => definition.defaultValue)
    case 'template_literal':
      return templateShape(schema, typeOf)
    case 'catch':
    case 'readonly':
      return typeOf(innerType).shape
    case 'lazy':
      return typeOf(definition.getter()).shape
    case 'object':
      return objectOf(definition.shape, restOf(definition.catchall), typeOf)
    case 'record':
      return recordShape(definition, typeOf)
    case 'array':
      return { type: 'list', items: [], rest: typeOf(definition.element) }
    case 'tuple': {
      const rest = restOf(definition.rest ?? undefined)
      return { type: 'list', items: definition.items.map(typeOf), rest: rest && typeOf(rest) }
    }
    case 'union':
      return { type, parts: definition.options.map(typeOf) }
    case 'intersection':
      return { type, parts: [typeOf(definition.left), typeOf(definition.right)] }
    case 'transform':
      return convertedBy(definition.transform, schema)
    case 'pipe': {
      const { shape } = typeOf(definition.in)
      const takesAnything = shape.type === 'any' || shape.type === 'transformed' || shape === present
      const convert = (value: unknown) => validateSync(definition.in, value, 'its schema')
      return takesAnything ? { type: 'converted', inner: typeOf(definition.out), schema, convert } : shape
    }
    default:
      return { type: 'checked', check: value => hasType(schema, value) }
  }
}

/** A strict object has `never` as its rest, but a spare field fits. */
const restOf = (rest: ZodSchema | undefined): ZodSchema | undefined =>
  rest?._zod?.def?.type === 'never' || rest?._def?.typeName === 'ZodNever' ? undefined : rest

/** For kinds that JSON lacks, such as a date, which may be coerced. Their other issues are about limits. */
function hasType(schema: StandardSchemaV1, value: unknown): boolean {
  const { issues = [] } = validateSync(schema, value, 'its schema')
  return !issues.some(
    issue => 'code' in issue && (issue.code === 'invalid_type' || issue.code === 'invalid_date'),
  )
}

function recordShape({ keyType, valueType, partial = false, mode }: Definition, typeOf: TypeOf): Shape {
  const [keys, value] = [listedValues(typeOf(keyType)), typeOf(valueType)]
  if (keys !== undefined || mode !== 'loose') return recordOf(keys, value, partial)
  return objectWith([], [{ value, names: keyType }])
}

function preprocess({ transform }: Zod3Definition['effect'], given: unknown) {
  const issues: unknown[] = []
  const value = transform(given, { path: [], addIssue: (issue: unknown) => issues.push(issue) })
  return issues.length === 0 ? { value } : { issues }
}

/** In zod 3, `z.custom` is a refinement of `z.any()`. Unlike a limit, it says whether its issue is `fatal`. */
const passesCustom = (schema: StandardSchemaV1, value: unknown): boolean =>
  !validateSync(schema, value, 'its schema').issues?.some(issue => 'fatal' in issue)

/** Most definitions of zod 3 differ from those of zod 4 only in the name of their type. */
function zod3Shape(schema: ZodSchema, definition: Zod3Definition, typeOf: TypeOf): Shape {
  const type = definition.typeName?.replace('Zod', '').toLowerCase()
  const like = (changes: Partial<Definition>): Shape =>
    shapeOf(schema, { ...definition, type, ...changes } as Definition, typeOf)
  switch (type) {
    case 'literal':
      return like({ values: [definition.value] })
    case 'nativeenum':
      // A numeric enum of TypeScript also maps each number back to its name.
      return {
        type: 'values',
        values: Object.values(definition.values ?? {}).filter(one => accepts(schema, one)),
      }
    case 'default':
      return withDefault(typeOf(definition.innerType), definition.defaultValue)
    case 'branded':
      return typeOf(definition.type).shape
    case 'object':
      return like({ shape: definition.shape() })
    case 'record':
      return like({ partial: true })
    case 'array':
      return like({ element: definition.type })
    case 'discriminatedunion':
      return like({ type: 'union' })
    case 'pipeline':
      return like({ type: 'pipe' })
    case 'effects': {
      const [{ effect }, inner] = [definition, typeOf(definition.schema)]
      if (effect.type === 'preprocess')
        return { type: 'converted', inner, schema, convert: value => preprocess(effect, value) }
      if (inner.shape.type !== 'any') return inner.shape
      if (effect.type !== 'refinement') return convertedBy(effect.transform, schema)
      return { type: 'checked', check: value => passesCustom(schema, value), mayBeMissing: true }
    }
    default:
      return like({})
  }
}
