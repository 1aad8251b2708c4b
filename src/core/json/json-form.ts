// The types of values after they were stored or sent as JSON. They mirror `toJson` in json.ts.

/**
 * The type in which a value arrives after it was stored: a `Date` becomes a string, any other object with `toJSON`
 * becomes the result of that method, and a class instance loses its methods. A type that already describes the stored
 * value stays as it is, with its name.
 */
export type JsonForm<Value> = IfChanged<Value, Converted<Value>, Value>

/** `Then` if `Value` does not describe its own JSON form, and otherwise `Else`. */
export type IfChanged<Value, Then, Else, Trigger = Value> = IfTrue<Changes<Value>, Then, Else, Trigger>

/**
 * `Then` if `Test` is known to be `true`, and otherwise `Else`.
 *
 * The two function types compare by identity, which the compiler decides even if `Test` contains a type parameter. In
 * a generic function that builds definitions, `{ value: T }` therefore keeps its type instead of becoming an unresolved
 * one. The decision waits until `Trigger` is not a type parameter, because it would otherwise be made right here.
 */
export type IfTrue<Test, Then, Else, Trigger> =
  ([Trigger] extends [unknown] ? <Probe>() => Probe extends [Test] ? 1 : 2 : never) extends <
    Probe,
  >() => Probe extends [true] ? 1 : 2
    ? Then
    : Else

/**
 * `Problem` if `Value` does not describe its own JSON form, and otherwise `unknown`. `Call` is another type parameter
 * of the calling function. It postpones the check until a call, where `Value` may still be a type parameter.
 */
export type UnlessJson<Value, Call, Problem> = IfChanged<Value, NoInfer<Problem>, unknown, Call>

/** `true` if the JSON form of a member of the union is not assignable to the union, and otherwise `never`. */
type Changes<Value, Whole = Value> = Value extends unknown
  ? [Converted<Value, 'keep'>] extends [Whole]
    ? never
    : true
  : never

type Method = (...parameters: never) => unknown

/** JSON keeps primitives, and a node refuses the other values here, so none of them arrives in another form. */
type Unconverted =
  | string
  | number
  | boolean
  | bigint
  | symbol
  | null
  | undefined
  // biome-ignore lint/suspicious/noConfusingVoidType: a command without data may declare it as void.
  | void
  | ReadonlyMap<unknown, unknown>
  | ReadonlySet<unknown>

/**
 * `Methods` says whether methods are dropped or kept as undefined. The second form serves comparisons, because the
 * compiler cannot tell whether to drop a field whose type is a type parameter.
 */
type Converted<Value, Methods = 'drop'> = unknown extends Value
  ? Value
  : Value extends { toJSON(...parameters: never): infer Json }
    ? ConvertedParts<Json, Methods>
    : ConvertedParts<Value, Methods>

type ConvertedParts<Value, Methods> = unknown extends Value
  ? Value
  : Value extends Unconverted
    ? Value
    : Value extends Method
      ? undefined
      : Value extends readonly unknown[]
        ? ConvertedList<Value, Methods>
        : Methods extends 'drop'
          ? { [Name in keyof Value as DataName<Name, Value[Name]>]: Converted<Value[Name]> }
          : { [Name in keyof Value]: Converted<Value[Name], Methods> }

/** An array type is resolved lazily, which recursive types need. Only tuples are mapped. */
type ConvertedList<List extends readonly unknown[], Methods> = List extends
  | readonly []
  | readonly [unknown, ...unknown[]]
  | readonly [...unknown[], unknown]
  ? { [Index in keyof List]: Converted<List[Index], Methods> }
  : number extends List['length']
    ? keyof List extends keyof unknown[]
      ? List extends unknown[]
        ? Converted<List[number], Methods>[]
        : readonly Converted<List[number], Methods>[]
      : List
    : { [Index in keyof List]: Converted<List[Index], Methods> }

/** Drops the names of methods. `any` and `never` are assignable to a function type, but are data. */
type DataName<Name, Field> = unknown extends Field
  ? Name
  : [Field] extends [never]
    ? Name
    : [Field] extends [Method]
      ? never
      : Name
