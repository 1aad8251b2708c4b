// Finds the input that a schema of zod 4 turns into a given output. Its `.default(…)` names an output, but an event is
// stored as an input: `z.stringbool().default(false)` stores "false".
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { toJson } from '../../json/json.ts'
import { hasFields } from '../personal-fields.ts'
import { findMisfit } from './find-misfit.ts'
import { listedValues, type TypeOf } from './stored-type.ts'

type Part = 'innerType' | 'element' | 'valueType' | 'catchall' | 'rest' | 'out'

/** The `type` of its definition says which fields that has. */
interface Schema extends StandardSchemaV1 {
  readonly _zod: {
    readonly def: Readonly<Partial<Record<Part, Schema>> & Record<'left' | 'right', Schema>> & {
      readonly type: string
      readonly shape?: Readonly<Record<string, Schema>>
      readonly items?: readonly Schema[]
      readonly options: readonly Schema[]
      getter(): Schema
    }
    run(payload: Payload, context: { readonly direction: Direction }): Payload
  }
}

type Direction = 'forward' | 'backward'
interface Payload {
  readonly value: unknown
  readonly issues: unknown[]
}

class NoInput extends Error {}

/** Returns undefined if it finds no input that yields the whole output. */
export function defaultInput(schema: StandardSchemaV1, output: unknown, typeOf: TypeOf): unknown {
  try {
    return inputFor(schema, output, typeOf)
  } catch (error) {
    if (error instanceof NoInput) return undefined
    throw error
  }
}

function inputFor(standard: StandardSchemaV1 | undefined, output: unknown, typeOf: TypeOf): unknown {
  if (standard === undefined || output === undefined) return output
  const schema = standard as Schema
  const { def } = schema._zod
  const inputOf = (part: Schema | undefined): unknown => inputFor(part, output, typeOf)
  switch (def.type) {
    case 'pipe':
    case 'transform':
      return (run(schema, output, 'backward') ?? guessInput(schema, output, typeOf)).value
    case 'nullable':
      return output === null ? null : inputOf(def.innerType)
    case 'lazy':
      return inputOf(def.getter())
    case 'object':
    case 'record': {
      if (!hasFields(output)) return output
      const partAt = (name: string): Schema | undefined =>
        def.shape && Object.hasOwn(def.shape, name) ? def.shape[name] : (def.catchall ?? def.valueType)
      const entries = Object.entries(output).map(([name, value]) => [
        name,
        inputFor(partAt(name), value, typeOf),
      ])
      return Object.fromEntries(entries)
    }
    case 'array':
    case 'tuple':
      if (!Array.isArray(output)) return output
      return output.map((item, at) => inputFor(def.items?.[at] ?? def.rest ?? def.element, item, typeOf))
    case 'intersection':
      return inputFor(def.right, inputOf(def.left), typeOf)
    case 'union':
      return inputOfUnion(schema, output, typeOf)
    default:
      return inputOf(def.innerType)
  }
}

/** Returns undefined if the action throws, as a transformation may for a value that was not meant for it. */
function attempt<Result>(action: () => Result): Result | undefined {
  try {
    return action()
  } catch {
    return undefined
  }
}

/** Returns undefined if the schema refuses the value. Only a codec can be run backward. */
function run(
  schema: Schema | undefined,
  value: unknown,
  direction: Direction = 'forward',
): Payload | undefined {
  const result = attempt(() => schema?._zod.run({ value, issues: [] }, { direction }))
  return result?.issues?.length === 0 ? result : undefined
}

/** A transformation has no inverse, so the usual spellings of the output are tried on it. */
function guessInput(schema: Schema, output: unknown, typeOf: TypeOf): { readonly value: unknown } {
  const type = typeOf(schema)
  const spellings: ((value: never) => unknown)[] = [
    (one: unknown) => one,
    String,
    JSON.stringify,
    Number,
    Boolean,
    Array.from,
    () => '',
  ]
  const guesses = spellings.map(spell => attempt(() => toJson(spell(output as never), 'a default')))
  // zod lets a default break a limit, such as `min(1)`, so the transformation also runs without the limits before it.
  const outputOf = (input: unknown) => run(schema, input) ?? run(schema._zod.def.out, input)
  const value = [...(listedValues(type) ?? []), ...guesses].find(
    guess =>
      guess !== undefined && findMisfit(type, guess) === undefined && isSame(outputOf(guess)?.value, output),
  )
  if (value !== undefined) return { value }
  // A pipe between two schemas may only add limits.
  const { out } = schema._zod.def
  if (out !== undefined && out._zod.def.type !== 'transform' && outputOf(output) === undefined)
    return { value: output }
  throw new NoInput()
}

function inputOfUnion(union: Schema, output: unknown, typeOf: TypeOf): unknown {
  const inputs = union._zod.def.options
    .map(option => ({ option, input: defaultInput(option, output, typeOf) }))
    .filter(({ input }) => input !== undefined)
  const found =
    inputs.find(({ option, input }) => run(option, input) && isSame(run(union, input)?.value, output)) ??
    // A codec may round its value, and a default may break a limit.
    inputs.find(({ option, input }) => run(option, input) !== undefined) ??
    inputs.find(({ option, input }) => findMisfit(typeOf(option), input) === undefined)
  if (found === undefined) throw new NoInput()
  return found.input
}

function isSame(one: unknown, other: unknown): boolean {
  if (typeof one !== 'object' || typeof other !== 'object' || one === null || other === null)
    return one === other
  if (Object.getPrototypeOf(one) !== Object.getPrototypeOf(other)) return false
  const [parts, others] = [partsOf(one), partsOf(other)]
  return [...parts.keys(), ...others.keys()].every(key => isSame(parts.get(key), others.get(key)))
}

/** An instance that reveals nothing of its state equals no other. */
function partsOf(value: object): ReadonlyMap<unknown, unknown> {
  if ('toJSON' in value) return new Map([[0, JSON.stringify(value)]])
  if (Symbol.iterator in value) return new Map([...(value as Iterable<unknown>)].entries())
  const entries = Object.entries(value)
  if (entries.length > 0 || Object.getPrototypeOf(value) === Object.prototype) return new Map(entries)
  return new Map([[0, String(value).startsWith('[object ') ? Symbol() : String(value)]])
}
