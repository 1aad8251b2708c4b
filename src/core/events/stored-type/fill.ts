// Puts defaults in the place of missing values, in the form in which an event stores them.
import { outsideReplay } from '../../code/replayed.ts'
import { GlynError } from '../../errors.ts'
import { NotJson, toJson } from '../../json/json.ts'
import { validateSync } from '../../json/schema-issues.ts'
import { isPlain } from '../../state/own-state.ts'
import { hasFields } from '../personal-fields.ts'
import { fieldOf, findMisfit, hasBasicType, itemCount, itemType, otherFieldType } from './find-misfit.ts'
import { accepts, type ListShape, type ObjectShape, type Shape, type StoredType } from './stored-type.ts'

/** `given` is the default as an input of `inner`, or a function that returns it. */
export function withDefault(inner: StoredType, given: unknown): Shape {
  const create = (): unknown => storedDefault(inner, typeof given === 'function' ? given() : given)
  let isEmpty: boolean | undefined
  return {
    type: 'default',
    inner,
    create,
    // The default is asked only once, so that the verdict on a stored event does not change while a node runs.
    get isEmpty() {
      try {
        isEmpty ??= outsideReplay(create) === undefined
      } catch {
        // It throws again when a new event needs it, and that error is reported.
        isEmpty = false
      }
      return isEmpty
    },
  }
}

/** Returns the value itself if it needs no default. */
export function fill(type: StoredType, value: unknown): unknown {
  if (hasBasicType(type, value)) return value
  const { shape } = type
  switch (shape.type) {
    case 'default':
      return value === undefined ? shape.create() : fill(shape.inner, value)
    case 'or':
      // An optional field stays missing, even if it wraps a default, as the fields of a `partial()` do.
      return shape.values.includes(value) ? value : fill(shape.inner, value)
    case 'except':
      return fill(shape.inner, value)
    case 'converted':
      return fits(type, value) ? value : fill(shape.inner, value)
    case 'object':
      return hasFields(value) ? fillObject(shape, value) : value
    case 'list':
      return Array.isArray(value) ? fillList(shape, value) : value
    case 'union': {
      if (fits(type, value)) return value
      // The library chooses the option, because limits and spare fields may decide between them.
      const option = shape.parts.find(({ schema }) => schema !== undefined && accepts(schema, value))
      return option === undefined ? value : fill(option, value)
    }
    case 'intersection':
      return shape.parts.reduce((filled, part) => fill(part, filled), value)
    default:
      return value
  }
}

const fits = (type: StoredType, value: unknown): boolean => findMisfit(type, value) === undefined

/** Returns undefined if JSON has no form of the default that its field takes, as with `z.date()` or `Infinity`. */
function storedDefault(type: StoredType, created: unknown): unknown {
  let json: unknown
  try {
    json = toJson(withBigintsAsText(created), 'a default')
  } catch (error) {
    if (!(error instanceof NotJson)) throw error
  }
  if (json === undefined) return undefined
  const filled = fill(type, json)
  if (fits(type, filled)) return filled
  // A coerced number or boolean is stored as one, even if its default is written as a string.
  const output = outputOf(type, created)
  const coerced = [output, Number(created), true, false].find(
    input =>
      output !== undefined &&
      (typeof input === 'number' || typeof input === 'boolean') &&
      fits(type, input) &&
      outputOf(type, input) === output,
  )
  if (coerced !== undefined || output !== undefined) return coerced
  throw new GlynError(
    'INVALID_ARGUMENT',
    'a default has another type than its field. Correct it, or write .optional()',
  )
}

function outputOf({ schema, shape }: StoredType, input: unknown): unknown {
  if (schema === undefined && 'inner' in shape) return outputOf(shape.inner, input)
  const result = schema && validateSync(schema, input, 'its schema')
  return result === undefined || result.issues !== undefined ? undefined : result.value
}

/** JSON has no bigints, so a field such as `z.coerce.bigint()` is stored as a string. */
function withBigintsAsText(value: unknown): unknown {
  if (typeof value === 'bigint') return String(value)
  if (Array.isArray(value)) return value.map(withBigintsAsText)
  if (!hasFields(value) || !isPlain(value)) return value
  return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, withBigintsAsText(part)]))
}

function fillObject(shape: ObjectShape, object: Readonly<Record<string, unknown>>): object {
  const changes: [string, unknown][] = []
  function fillField(name: string, type: StoredType | undefined): void {
    const value = fieldOf(object, name)
    const filled = type === undefined ? value : fill(type, value)
    if (filled !== value) changes.push([name, filled])
  }
  for (const { name, type } of shape.fieldList) fillField(name, type)
  if (shape.others.length > 0)
    for (const name of Object.keys(object)) fillField(name, otherFieldType(shape, name))
  return changes.length === 0 ? object : { ...object, ...Object.fromEntries(changes) }
}

function fillList(shape: ListShape, list: readonly unknown[]): readonly unknown[] {
  const count = itemCount(shape, list)
  let copy: unknown[] | undefined
  for (let index = 0; index < count; index += 1) {
    const type = itemType(shape, index, count)
    const item = type === undefined ? list[index] : fill(type, list[index])
    // JSON has no gaps, so the list ends before the first item that stays missing.
    if (item === undefined) break
    if (item === list[index]) continue
    copy ??= [...list]
    copy[index] = item
  }
  return copy ?? list
}
