// Reads the structure of a schema of ArkType 2 or 3. Its `in` and its JSON Schema would omit defaults.
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { withDefault } from './fill.ts'
import {
  checkedBy,
  convertedBy,
  type ObjectShape,
  objectWith,
  optional,
  type Shape,
  type TypeOf,
  typeWith,
} from './stored-type.ts'

/** Its `kind` says which fields `inner` has. */
interface Node extends StandardSchemaV1 {
  readonly kind?: string
  readonly branches: readonly Node[]
  readonly resolution: Node
  /** The node itself, and all nodes in it. */
  readonly references?: readonly { readonly kind: string; readonly inner: Structure }[]
  readonly allows: (value: unknown) => boolean
  readonly inner: {
    readonly unit: unknown
    /** In an intersection, these two are nodes. */
    readonly domain?: unknown
    readonly proto?: unknown
    readonly structure?: { readonly inner: Structure }
    readonly predicate?: unknown
    /** ArkType 3 has the input as the first of `morphs` instead. */
    readonly in?: Node
    readonly morphs: readonly Node[]
  }
}

interface Property {
  readonly inner: { readonly key: string | symbol; readonly value: Node; readonly default?: unknown }
}

interface Structure {
  readonly required?: readonly Property[]
  readonly optional?: readonly Property[]
  readonly index?: readonly { readonly inner: { readonly signature: Node; readonly value: Node } }[]
  readonly sequence?: { readonly inner: Sequence }
}

interface Sequence extends Readonly<Partial<Record<'prefix' | 'optionals' | 'postfix', readonly Node[]>>> {
  readonly defaultables?: readonly (readonly [Node, unknown])[]
  readonly variadic?: Node
}

/** Returns undefined for a version of ArkType whose structure is unknown. */
export function arkShape(schema: StandardSchemaV1, typeOf: TypeOf): Shape | undefined {
  const node = schema as Node
  const { kind, inner } = node
  switch (kind) {
    case 'unit':
      return { type: 'values', values: [inner.unit] }
    case 'domain':
      return { type: 'basic', name: inner.domain as string }
    case 'proto':
      return inner.proto === Array ? { type: 'list', items: [] } : checkedBy(node)
    case 'union':
      return { type: kind, parts: node.branches.map(typeOf) }
    case 'alias':
      return typeOf(node.resolution).shape
    case 'morph':
      return morphShape(node, typeOf)
    case 'intersection': {
      const structure = inner.structure?.inner
      if (structure?.sequence !== undefined) return listShape(structure.sequence.inner, typeOf)
      if (structure !== undefined) return objectShape(structure, typeOf, exactCheckOf(node))
      const basis = (inner.domain ?? inner.proto) as Node | undefined
      if (basis !== undefined) return typeOf(basis).shape
      // Only its predicate says what a narrowed `unknown` is.
      return inner.predicate === undefined ? { type: 'any' } : checkedBy(node)
    }
    default:
      return undefined
  }
}

/** Returns ArkType's compiled check, unless it would run user code, allow for a default, or take a list for an object. */
function exactCheckOf(node: Node): Node['allows'] | undefined {
  const isExact = node.references?.every(({ kind, inner }) => {
    if (kind !== 'structure')
      return (
        !['morph', 'predicate', 'alias'].includes(kind) && !('default' in inner) && !('defaultables' in inner)
      )
    return inner.sequence !== undefined || inner.required?.some(field => !(field.inner.key in []))
  })
  return isExact === true ? value => node.allows(value) : undefined
}

function morphShape(schema: Node, typeOf: TypeOf): Shape {
  const { in: given, morphs } = schema.inner
  const [input, ...later] = given === undefined ? morphs : [given, ...morphs]
  const shape = input?.kind === undefined ? undefined : typeOf(input).shape
  if (shape !== undefined && shape.type !== 'any') return shape
  const target = later.find(({ kind }) => kind !== undefined)
  return target === undefined
    ? convertedBy(later[0], schema)
    : { type: 'converted', inner: typeOf(target), schema }
}

function listShape(
  { prefix = [], defaultables = [], optionals = [], variadic, postfix }: Sequence,
  typeOf: TypeOf,
): Shape {
  const items = [
    ...prefix.map(typeOf),
    ...defaultables.map(([item, given]) => typeWith(withDefault(typeOf(item), given))),
    ...optionals.map(item => typeWith(optional(typeOf(item)))),
  ]
  return { type: 'list', items, rest: variadic && typeOf(variadic), last: postfix?.map(typeOf) }
}

function objectShape(
  { required = [], optional: omittable = [], index = [] }: Structure,
  typeOf: TypeOf,
  surelyFits: ObjectShape['surelyFits'],
): Shape {
  const fields = new Map(required.map(({ inner }) => [String(inner.key), typeOf(inner.value)]))
  for (const { inner } of omittable) {
    const value = typeOf(inner.value)
    const field = 'default' in inner ? withDefault(value, inner.default) : optional(value)
    fields.set(String(inner.key), typeWith(field))
  }
  const others = index.map(({ inner }) => ({
    value: typeOf(inner.value),
    names: inner.signature.inner.domain === 'string' ? undefined : inner.signature,
  }))
  const object = { ...objectWith(fields, others), surelyFits }
  // `object.json` is a recursive record, which stands for lists too.
  const isJson = fields.size === 0 && index[0]?.inner.value.branches.some(({ kind }) => kind === 'alias')
  if (!isJson) return object
  return {
    type: 'union',
    parts: [object, { type: 'list', items: [], rest: others[0]?.value } as const].map(typeWith),
  }
}
