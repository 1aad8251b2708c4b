// Reads the type of a template literal of zod 4. zod's own pattern also has the limits of the parts.
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { accepts, type Shape, type StoredType, type TypeOf } from './stored-type.ts'

interface Template extends StandardSchemaV1 {
  readonly _zod?: { readonly def?: { readonly type: string; readonly parts?: readonly unknown[] } }
}

const anyText = '.*'
const patterns = new Map([
  ['number', String.raw`-?\d+(?:\.\d+)?(?:e[-+]?\d+)?`],
  ['bigint', String.raw`-?\d+n?`],
  ['boolean', '(?:true|false)'],
])

const literal = (value: unknown): string => RegExp.escape(String(value))
const oneOf = (options: readonly string[]): string => `(?:${options.join('|')})`

export function templateShape(template: Template, typeOf: TypeOf): Shape {
  function patternOf(type: StoredType): string {
    const { type: kind = '', parts } = (type.schema as Template | undefined)?._zod?.def ?? {}
    if (parts !== undefined)
      return parts
        .map(part => (typeof part === 'object' && part ? patternOf(typeOf(part as Template)) : literal(part)))
        .join('')
    const { shape } = type
    if (shape.type === 'values') return oneOf(shape.values.map(literal))
    if (shape.type === 'union') return oneOf(shape.parts.map(patternOf))
    if (shape.type === 'or')
      return oneOf([patternOf(shape.inner), ...shape.values.map(one => (one === null ? 'null' : ''))])
    if ('inner' in shape) return patternOf(shape.inner)
    return patterns.get(shape.type === 'basic' ? shape.name : kind) ?? anyText
  }
  const pattern = new RegExp(`^${patternOf(typeOf(template))}$`, 's')
  // zod comes first, because its matcher does not backtrack.
  return {
    type: 'checked',
    check: value => typeof value === 'string' && (accepts(template, value) || pattern.test(value)),
  }
}
