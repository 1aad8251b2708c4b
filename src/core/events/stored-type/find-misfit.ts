// Finds the first field of an event's data that breaks its stored type.
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { outsideReplay } from '../../code/replayed.ts'
import { validateInput, validateSync } from '../../json/schema-issues.ts'
import { hasFields } from '../personal-fields.ts'
import {
  accepts,
  type ConvertedShape,
  type ListShape,
  type ObjectShape,
  type Shape,
  type StoredType,
} from './stored-type.ts'

export type FieldFault = 'missing' | 'missing-default' | 'other-type' | 'other-value' | 'no-option'

export interface MisfitField {
  /** Empty for the data as a whole. */
  readonly path: readonly PropertyKey[]
  readonly fault: FieldFault
}

const here = (fault: FieldFault): MisfitField => ({ path: [], fault })
const missing = here('missing')
const missingDefault = here('missing-default')
const otherType = here('other-type')
const otherValue = here('other-value')

const refused = (value: unknown): MisfitField => (value === undefined ? missing : otherType)
const under = (key: PropertyKey, { path, fault }: MisfitField): MisfitField => ({
  path: path.length === 0 ? [key] : [key, ...path],
  fault,
})

/** Throws AGGREGATE_FAILED if a schema that has to run throws or is asynchronous. */
export function findMisfit(type: StoredType, value: unknown): MisfitField | undefined {
  return hasBasicType(type, value) ? undefined : findInShape(type.shape, value)
}

/** Most values are plain strings and numbers, and this is several times faster than reading a shape. */
export function hasBasicType({ basicName }: StoredType, value: unknown): boolean {
  if (typeof value === 'string') return basicName === 'string'
  if (typeof value === 'number') return basicName === 'number' && !Number.isNaN(value)
  return typeof value === 'boolean' && basicName === 'boolean'
}

function findInShape(shape: Shape, value: unknown): MisfitField | undefined {
  switch (shape.type) {
    case 'any':
      return undefined
    case 'basic':
      return typeof value === shape.name && isSound(value) ? undefined : refused(value)
    case 'values':
      return shape.values.includes(value) ? undefined : unlisted(shape.values, value)
    case 'checked':
      // A check that passes everything, as in `z.custom<Money>()`, does not make a field optional.
      if (value === undefined && !shape.mayBeMissing && passesCheck(shape.check, Symbol())) return missing
      return passesCheck(shape.check, value) ? undefined : refused(value)
    case 'transformed':
      return value !== undefined || takesUndefined(shape.schema) ? undefined : missing
    case 'or':
      return shape.values.includes(value) ? undefined : findMisfit(shape.inner, value)
    case 'except':
      return findMisfit(shape.inner, value) ?? (shape.values.includes(value) ? refused(value) : undefined)
    case 'default':
      if (value !== undefined) return findMisfit(shape.inner, value)
      return shape.isEmpty ? undefined : missingDefault
    case 'object':
      return hasFields(value) ? findInObject(shape, value) : refused(value)
    case 'list':
      return Array.isArray(value) ? findInList(shape, value) : refused(value)
    case 'union':
      return findInUnion(shape.parts, value)
    case 'intersection':
      return findInAll(shape.parts, value)
    case 'converted': {
      const found = findMisfit(shape.inner, value)
      if (found === undefined || !mayBeConverted(shape.inner, value, found)) return found
      return fitsConverted(shape, value) ? undefined : found
    }
    case 'opaque':
      return findInIssues(shape.schema, value)
  }
}

// A closure in `findInShape` would cost an allocation for every value, so these two are separate functions.
const unlisted = (values: readonly unknown[], value: unknown): MisfitField =>
  value !== null && values.some(one => typeof one === typeof value) ? otherValue : refused(value)

const findInAll = (parts: readonly StoredType[], value: unknown): MisfitField | undefined =>
  parts.reduce<MisfitField | undefined>((found, part) => found ?? findMisfit(part, value), undefined)

/** An upcaster can compute NaN. */
const isSound = (value: unknown): boolean => value !== null && !Number.isNaN(value)

/** A conversion may change a spelling or remove a null. It supplies no missing field, and makes no number or boolean. */
function mayBeConverted(inner: StoredType, value: unknown, { path, fault }: MisfitField): boolean {
  if (path.length > 0) return fault === 'other-value'
  if (value === null && findMisfit(inner, undefined) === undefined) return true
  return value !== undefined && !isNumberOrBoolean(inner)
}

function isNumberOrBoolean({ shape }: StoredType): boolean {
  if ('inner' in shape) return isNumberOrBoolean(shape.inner)
  return shape.type === 'basic' && (shape.name === 'number' || shape.name === 'boolean')
}

function passesCheck(check: (value: unknown) => unknown, value: unknown): boolean {
  try {
    return Boolean(outsideReplay(() => check(value)))
  } catch {
    // A check such as `value => value.length > 0` refuses another type by throwing.
    return false
  }
}

/** JSON has no functions, so a field such as `constructor` is missing if its value is one. */
export function fieldOf(object: Readonly<Record<string, unknown>>, name: string): unknown {
  const value = object[name]
  return typeof value === 'function' ? undefined : value
}

/** Returns the type of a field that the object does not list, or undefined if the field is listed or spare. */
export function otherFieldType({ fields, others }: ObjectShape, name: string): StoredType | undefined {
  if (fields.has(name)) return undefined
  return others.find(({ names }) => names === undefined || accepts(names, name))?.value
}

function findInObject(
  shape: ObjectShape,
  object: Readonly<Record<string, unknown>>,
): MisfitField | undefined {
  if (shape.surelyFits?.(object) === true) return undefined
  for (const { name, type } of shape.fieldList) {
    const found = findMisfit(type, fieldOf(object, name))
    if (found !== undefined) return under(name, found)
  }
  if (shape.others.length === 0) return undefined
  for (const name of Object.keys(object)) {
    const type = otherFieldType(shape, name)
    const found = type && findMisfit(type, object[name])
    if (found !== undefined) return under(name, found)
  }
  return undefined
}

/** The number of items that a list is checked for, including missing ones. */
export const itemCount = ({ items, last }: ListShape, list: readonly unknown[]): number =>
  Math.max(list.length, items.length + (last?.length ?? 0))

export const itemType = (
  { items, rest, last }: ListShape,
  index: number,
  count: number,
): StoredType | undefined => items[index] ?? last?.at(index - count) ?? rest

function findInList(shape: ListShape, list: readonly unknown[]): MisfitField | undefined {
  const count = itemCount(shape, list)
  for (let index = 0; index < count; index += 1) {
    const type = itemType(shape, index, count)
    const found = type && findMisfit(type, list[index])
    if (found !== undefined) return under(index, found)
  }
  return undefined
}

/** Reports the fault in the option that the value was meant for, if that is clear. */
function findInUnion(options: readonly StoredType[], value: unknown): MisfitField | undefined {
  const all: MisfitField[] = []
  for (const option of options) {
    const found = findMisfit(option, value)
    if (found === undefined) return undefined
    all.push(found)
  }
  const wrongTags = options.map(option => findWrongTag(option, value))
  const meant = all.filter(({ path }, at) => path.length > 0 && wrongTags[at] === undefined)
  if (meant.length > 1) return meant.find(({ fault }) => fault === 'missing-default') ?? here('no-option')
  const atRoot = all.find(found => found === missingDefault || found === otherValue)
  return meant[0] ?? wrongTags.find(Boolean) ?? atRoot ?? refused(value)
}

/** A tag is a field with a single value, by which a union tells its options apart. */
function findWrongTag({ shape }: StoredType, value: unknown): MisfitField | undefined {
  if (shape.type !== 'object' || !hasFields(value)) return undefined
  for (const { name, type } of shape.fieldList) {
    const isTag = type.shape.type === 'values' && type.shape.values.length === 1
    const found = isTag ? findMisfit(type, fieldOf(value, name)) : undefined
    if (found !== undefined) return under(name, found)
  }
  return undefined
}

/** zod and Valibot add these fields. */
type Issue = StandardSchemaV1.Issue &
  Readonly<Partial<Record<'code' | 'kind' | 'type' | 'expected', unknown>>>

/** `int` is a limit of a number. A strict object expects `never` of a spare field, which may also fail a union. */
const isAboutType = ({ code, kind, type, expected }: Issue): boolean =>
  (code === 'invalid_type' || (kind === 'schema' && type !== 'union')) &&
  expected !== 'int' &&
  expected !== 'never'

const zodLimits: readonly unknown[] = ['too_small', 'too_big', 'invalid_format', 'invalid_string']
const isLimit = ({ code, kind }: Issue): boolean => kind === 'validation' || zodLimits.includes(code)

/** The whole schema would hide a misfit behind a `catch`, so the result of the conversion is judged where possible. */
function fitsConverted({ inner, schema, convert }: ConvertedShape, given: unknown): boolean {
  return passesCheck(value => {
    if (convert !== undefined) {
      const converted = convert(value)
      if (converted.issues !== undefined) return false
      const found = findMisfit(inner, converted.value)
      // A default inside a converted value has no place in the stored one.
      if (found?.fault !== 'missing-default') return found === undefined
    }
    return (validateSync(schema, value, 'its schema', validateInput).issues ?? []).every(isLimit)
  }, given)
}

const takesUndefined = (schema: StandardSchemaV1): boolean =>
  passesCheck(one => !validateSync(schema, one, 'its schema').issues?.some(isAboutType), undefined)

/** Standard Schema's issues have no codes, so with other libraries only a missing value counts. */
function findInIssues(schema: StandardSchemaV1, data: unknown): MisfitField | undefined {
  // The output is ignored, so a default such as `randomUUID` does no harm.
  const { issues = [] } = outsideReplay(() => validateSync(schema, data, 'its schema'))
  for (const issue of issues) {
    const path = Array.from(issue.path ?? [], part => (typeof part === 'object' ? part.key : part))
    const value = path.reduce((outer, key) => (outer as Record<PropertyKey, unknown> | null)?.[key], data)
    if (value === undefined) return { path, fault: 'missing' }
    if (isAboutType(issue)) return { path, fault: 'other-type' }
  }
  return undefined
}
