// Random types of event data, their schemas in each library, and a model of which data has such a type.
// A type is a list that starts with its kind, as in `['array', ['string']]`. A field is `[presence, type]`.
import { type as ark } from 'arktype'
import * as fc from 'fast-check'
import * as v from 'valibot'
import { z } from 'zod'
import { z as z3 } from 'zod/v3'

const isObject = value => typeof value === 'object' && value !== null && !Array.isArray(value)
const isEven = value => typeof value === 'number' && value % 2 === 0
function isBigintInput(value) {
  try {
    return typeof BigInt(value) === 'bigint'
  } catch {
    return false
  }
}
const mapFields = (fields, map) =>
  Object.fromEntries(Object.entries(fields).map(([name, field]) => [name, map(...field)]))

/** The model knows nothing of limits, strictness, repairs or transformations. */
export function fitsModel([kind, inner, other], value) {
  switch (kind) {
    case 'unknown':
    case 'refined unknown':
    case 'transformed unknown':
      return true
    case 'template':
      return typeof value === 'string' && value.startsWith('a')
    case 'coerced bigint':
      return isBigintInput(value)
    case 'string':
    case 'long string':
    case 'transformed string':
    case 'parsed string':
    case 'encoded string':
      return typeof value === 'string'
    case 'number':
    case 'small integer':
    case 'coerced number':
      return typeof value === 'number'
    case 'boolean':
    case 'coerced boolean':
      return typeof value === 'boolean'
    case 'enum':
      return value === 'x' || value === 'y'
    case 'literal':
      return value === inner
    case 'custom':
      return isEven(value)
    case 'nullable':
      return value === null || fitsModel(inner, value)
    case 'caught':
    case 'refused':
      return fitsModel(inner, value)
    case 'array':
      return Array.isArray(value) && value.every(item => fitsModel(inner, item))
    case 'tuple':
      return Array.isArray(value) && inner.every((item, index) => fitsModel(item, value[index]))
    case 'record':
      return isObject(value) && Object.values(value).every(item => fitsModel(inner, item))
    case 'union':
    case 'tagged union':
      return fitsModel(inner, value) || fitsModel(other, value)
    case 'intersection':
      return fitsModel(inner, value) && fitsModel(other, value)
    default:
      return (
        isObject(value) &&
        Object.entries(inner).every(([name, [presence, type]]) =>
          name in value
            ? fitsModel(type, value[name])
            : presence === 'optional' ||
              presence === 'empty default' ||
              (presence === 'required' && fitsModel(type, undefined)),
        )
      )
  }
}

const inputs = {
  'transformed string': '',
  'parsed string': '12',
  'encoded string': 'true',
  'coerced bigint': '12',
}
const bigints = { 'coerced bigint': 12n }
const outputs = { 'transformed string': 0, 'parsed string': 12, 'encoded string': true, ...bigints }

/** Returns data that also keeps all limits. It is the stored value of every default too. `values` replaces some leaves. */
export function exampleOf([kind, inner, other], options = { hasDefaults: true }) {
  const of = type => exampleOf(type, options)
  if (kind in inputs) return options.values?.[kind] ?? inputs[kind]
  if (kind.includes('string') || kind.includes('unknown') || kind === 'template') return 'abc'
  if (kind.includes('number') || kind === 'small integer' || kind === 'custom') return 2
  if (kind.includes('boolean')) return true
  if (kind === 'enum') return 'x'
  if (kind === 'literal') return inner
  if (kind === 'array') return [of(inner), of(inner)]
  if (kind === 'tuple') return inner.map(of)
  if (kind === 'record') return { key: of(inner) }
  if (kind === 'intersection') return { ...of(inner), ...of(other) }
  // Without its defaults, the data could mean the other option.
  const whole = type => exampleOf(type, { ...options, hasDefaults: true })
  if (kind === 'union') return whole(inner)
  // `refused` fails every validation, after which no option of a union is chosen.
  if (kind === 'tagged union') return JSON.stringify(other).includes('refused') ? whole(other) : of(other)
  if (!kind.includes('object')) return of(inner)
  const kept = Object.entries(inner).filter(
    ([, [presence]]) => presence !== 'empty default' && (options.hasDefaults || presence !== 'default'),
  )
  return mapFields(Object.fromEntries(kept), (_, type) => of(type))
}

const leaves = [
  'unknown',
  'string',
  'long string',
  'transformed string',
  'parsed string',
  'encoded string',
  'template',
  'refined unknown',
  'transformed unknown',
  'coerced bigint',
  'number',
  'small integer',
  'coerced number',
  'boolean',
  'coerced boolean',
  'enum',
  'custom',
]

/** Draws the type of an event's data, without the kinds that a library lacks. */
export function drawnTypes(lacks) {
  const kinds = (...names) => fc.constantFrom(...names.filter(name => !lacks.includes(name)))
  const objectOf = (type, names, kind = kinds('object', 'strict object')) => {
    const field = fc.tuple(
      fc.constantFrom('required', 'required', 'optional', 'default', 'default', 'empty default'),
      type,
    )
    const fields = fc.dictionary(fc.constantFrom(...names), field, {
      minKeys: 1,
      maxKeys: 2,
      noNullPrototype: true,
    })
    return fc.tuple(kind, fields)
  }
  function typeOf(depth) {
    const leaf = fc.tuple(kinds(...leaves))
    if (depth === 0) return leaf
    const inner = typeOf(depth - 1)
    const tagged = tag =>
      objectOf(inner, ['a', 'b']).map(([kind, fields]) => [
        kind,
        { ...fields, tag: ['required', ['literal', tag]] },
      ])
    return fc.oneof(
      leaf,
      objectOf(inner, ['a', 'b', 'c']),
      fc.tuple(kinds('nullable', 'caught', 'refused', 'array', 'record'), inner),
      fc.tuple(kinds('tuple'), fc.array(inner, { minLength: 1, maxLength: 3 })),
      fc.tuple(kinds('union'), inner, inner),
      fc.tuple(kinds('tagged union'), tagged('x'), tagged('y')),
      fc.tuple(kinds('intersection'), ...['a', 'b'].map(name => objectOf(inner, [name], kinds('object')))),
    )
  }
  return objectOf(typeOf(2), ['a', 'b', 'c'])
}

const strays = [
  undefined,
  undefined,
  null,
  '',
  '5',
  'x',
  'y',
  'z',
  'a',
  2,
  7,
  0.5,
  1000,
  false,
  [],
  [2],
  {},
  { a: 2 },
]

/** Draws the type's example with up to two values replaced, removed or added. */
export function nearData(type) {
  const change = fc.tuple(fc.nat(1000), fc.constantFrom(...strays))
  return fc.array(change, { minLength: 1, maxLength: 2 }).map(changes =>
    changes.reduce((data, [at, value]) => {
      const places = placesIn(data)
      const [parent, key] = places[at % places.length]
      if (value === undefined && Array.isArray(parent)) parent.splice(key, 1)
      else parent[key] = value
      return JSON.parse(JSON.stringify(data))
    }, exampleOf(type)),
  )
}

function placesIn(value) {
  if (typeof value !== 'object' || value === null) return []
  const keys = Array.isArray(value) ? [...value.keys(), value.length] : [...Object.keys(value), 'spare']
  return keys.flatMap(key => [[value, key], ...placesIn(value[key])])
}

/** `writers` has a function for each kind, which receives the schemas of the type's parts. `values` are the leaves of defaults. */
function writerOf(writers, fieldWriters, values) {
  return function write([kind, inner, other]) {
    if (kind === 'literal') return writers.literal(inner)
    if (kind === 'tuple') return writers.tuple(inner.map(write))
    if (kind === 'caught') return writers.caught(write(inner), exampleOf(inner))
    if (!kind.includes('object')) return writers[kind](inner && write(inner), other && write(other))
    const field = (presence, type) =>
      fieldWriters[presence]?.(write(type), () => exampleOf(type, { hasDefaults: true, values })) ??
      write(type)
    return writers[kind](mapFields(inner, field))
  }
}

const inZod = (zod, values) =>
  writerOf(
    {
      unknown: () => zod.unknown(),
      string: () => zod.string(),
      'long string': () => zod.string().min(3),
      'transformed string': () => zod.string().transform(text => text.length),
      'parsed string': () => zod.string().transform(Number),
      'encoded string': () => zod.stringbool(),
      template: () => zod.templateLiteral(['a', zod.string().min(2)]),
      'refined unknown': () => zod.any().refine(value => value !== null),
      'transformed unknown': () => zod.transform?.(value => value) ?? zod.any().transform(value => value),
      'coerced bigint': () => zod.coerce.bigint(),
      number: () => zod.number(),
      'small integer': () => zod.number().int().max(5),
      'coerced number': () => zod.coerce.number(),
      boolean: () => zod.boolean(),
      'coerced boolean': () => zod.coerce.boolean(),
      enum: () => zod.enum(['x', 'y']),
      literal: value => zod.literal(value),
      custom: () => zod.custom(isEven),
      nullable: inner => inner.nullable(),
      caught: (inner, value) => inner.catch(value),
      refused: inner => inner.refine(() => false),
      array: inner => zod.array(inner).min(2),
      tuple: items => zod.tuple(items),
      record: inner => zod.record(zod.string().min(3), inner),
      union: (...options) => zod.union(options),
      'tagged union': (...options) => zod.discriminatedUnion('tag', options),
      intersection: (left, right) => zod.intersection(left, right),
      object: fields => zod.object(fields),
      'strict object': fields => zod.strictObject(fields),
    },
    {
      optional: inner => inner.optional(),
      default: (inner, create) => inner.default(create),
      'empty default': inner => inner.optional().default(() => undefined),
    },
    values,
  )

const inValibot = writerOf(
  {
    unknown: () => v.unknown(),
    string: () => v.string(),
    'long string': () => v.pipe(v.string(), v.minLength(3)),
    'transformed string': () =>
      v.pipe(
        v.string(),
        v.transform(text => text.length),
        v.number(),
      ),
    'parsed string': () => v.pipe(v.string(), v.toNumber()),
    'refined unknown': () =>
      v.pipe(
        v.any(),
        v.check(value => value !== null),
      ),
    'transformed unknown': () =>
      v.pipe(
        v.unknown(),
        v.transform(value => value),
      ),
    'coerced bigint': () => v.pipe(v.unknown(), v.toBigint(), v.bigint()),
    number: () => v.number(),
    'small integer': () => v.pipe(v.number(), v.integer(), v.maxValue(5)),
    'coerced number': () => v.pipe(v.unknown(), v.transform(Number)),
    boolean: () => v.boolean(),
    'coerced boolean': () => v.pipe(v.unknown(), v.toBoolean()),
    enum: () => v.picklist(['x', 'y']),
    literal: value => v.literal(value),
    custom: () => v.custom(isEven),
    nullable: inner => v.nullable(inner),
    caught: (inner, value) => v.fallback(inner, value),
    refused: inner =>
      v.pipe(
        inner,
        v.check(() => false),
      ),
    array: inner => v.pipe(v.array(inner), v.minLength(2)),
    tuple: items => v.strictTuple(items),
    record: inner => v.record(v.pipe(v.string(), v.minLength(3)), inner),
    union: (...options) => v.union(options),
    'tagged union': (...options) => v.variant('tag', options),
    intersection: (...parts) => v.intersect(parts),
    object: fields => v.object(fields),
    'strict object': fields => v.strictObject(fields),
  },
  {
    optional: inner => v.optional(inner),
    default: (inner, create) => v.optional(inner, create),
    'empty default': inner => v.optional(inner, () => undefined),
  },
  bigints,
)

const inArk = writerOf(
  {
    unknown: () => ark.unknown,
    string: () => ark.string,
    'long string': () => ark('string >= 3'),
    'transformed string': () => ark.string.pipe(text => text.length),
    'parsed string': () => ark('string.numeric.parse'),
    'transformed unknown': () => ark.unknown.pipe(value => value),
    number: () => ark.number,
    'small integer': () => ark('number.integer <= 5'),
    'coerced number': () => ark.unknown.pipe(Number),
    boolean: () => ark.boolean,
    'coerced boolean': () => ark.unknown.pipe(Boolean),
    enum: () => ark("'x' | 'y'"),
    literal: value => ark.unit(value),
    custom: () => ark.unknown.narrow(isEven),
    nullable: inner => inner.or('null'),
    array: inner => inner.array().atLeastLength(2),
    tuple: items => ark(items),
    record: inner => ark({ '[string]': inner }),
    union(one, other) {
      const union = one.or(other)
      // ArkType drops a strict object that the other option includes, and with it the spare fields that would fit.
      const isReduced = union.equals(one) || union.equals(other)
      fc.pre(!(isReduced && JSON.stringify([one.json, other.json]).includes('undeclared')))
      return union
    },
    'tagged union': (one, other) => one.or(other),
    intersection: (left, right) => left.and(right),
    object: fields => ark(fields),
    'strict object': fields => ark({ ...fields, '+': 'reject' }),
  },
  {
    optional: inner => inner.optional(),
    default: (inner, create) => inner.default(create),
    'empty default': inner => inner.or('undefined').default(undefined),
  },
)

/** ArkType refuses a union whose options overlap and would transform the data differently. */
function inArkIfPossible(type) {
  try {
    return inArk(type)
  } catch (error) {
    fc.pre(!/indeterminate/.test(error.message))
    throw error
  }
}

const onlyInZod4 = ['encoded string', 'template']

export const libraries = {
  // Only in zod 4 is a default an output.
  'zod 4': { write: inZod(z, outputs), lacks: [] },
  'zod 3': { write: inZod(z3, bigints), lacks: onlyInZod4 },
  Valibot: { write: inValibot, lacks: onlyInZod4 },
  ArkType: {
    write: inArkIfPossible,
    lacks: [...onlyInZod4, 'caught', 'refused', 'refined unknown', 'coerced bigint'],
  },
}
