// Infers an aggregate's state from `emptyState` and the results of `apply` and `forgotten`.
import type { IfTrue } from '../json/json-form.ts'

/**
 * Any value. The compiler types a function's result before it compares that with the state, and would widen
 * `{ status: 'open' }` to `{ status: string }`. Under this constraint, literals and tuples stay as they are written.
 * `Part` is a type parameter with the same constraint, so that calls within the result are not affected.
 */
export type AsWritten<Part> =
  | string
  | number
  | boolean
  | readonly []
  | readonly Part[]
  | { readonly [field: string]: Part }
  | NonNullable<unknown>
  | null
  | undefined

/** `State`, extended by each result in `Next` that does not fit it. */
export type Grown<State, Next> =
  IfTrue<[Next] extends [State] ? never : true, true, false, Next> extends true
    ? Merged<State, Next> | Exclude<Next, Merged<State, Next>>
    : State

/** Has the fields of `State`, with the values of both: `{ items: [] }` gets the type of its items from `Next`. */
type Merged<State, Next> = [Next] extends [State]
  ? State
  : [Extract<State, object>] extends [never]
    ? State | Next
    : Exclude<State | Next, object> | MergedParts<Extract<State, object>, Extract<Next, object>>

type MergedParts<State, Next> = [Next] extends [State]
  ? State
  : State extends unknown[]
    ? Merged<State[number], FieldOf<Next, number>>[]
    : State extends readonly unknown[]
      ? readonly Merged<State[number], FieldOf<Next, number>>[]
      : { [Field in keyof State]: Merged<State[Field], FieldOf<Next, Field>> }

type FieldOf<Value, Field> = Value extends unknown ? Value[Field & keyof Value] : never

/** `Problem` if no result in `Next` has all fields of the state, each with the same kind of value. */
export type UnlessState<State, Next, Problem> = IfTrue<
  [Next] extends [State]
    ? never
    : [NonNullable<State>] extends [Widened<Extract<Next, Merged<State, Next>>>]
      ? never
      : true,
  NoInfer<Problem>,
  unknown,
  Next
>

type Widened<Value> = unknown extends Value
  ? Value
  : Value extends string
    ? string
    : Value extends number
      ? number
      : Value extends boolean
        ? boolean
        : Value extends readonly unknown[]
          ? readonly Widened<Value[number]>[]
          : { [Field in keyof Value]: Widened<Value[Field]> }
