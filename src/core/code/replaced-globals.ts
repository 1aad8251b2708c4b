// Replaces the globals through which code reads the clock or random numbers, and restores them. Outside of replayed code,
// each replacement behaves like its original, so code may keep a reference to it.
// biome-ignore-all lint/style/noRestrictedGlobals: this file takes the clock and randomness away from other code.

/** Outside of replayed code, the first two return undefined, and `refuse` does not throw. */
export interface ReplayedValues {
  timeMs(): number | undefined
  random(): number | undefined
  refuse(name: string): void
}

type Method = (this: unknown, ...values: unknown[]) => unknown
type Owner = Record<string, Method>

/** One property. It is read again before each replacement, because a test may have installed a fake meanwhile. */
interface Slot {
  readonly owner: Owner
  readonly key: string
  readonly replacement: Method
  /** The value to restore, which may be the replacement itself. */
  found: Method
  /** The value that the replacement calls. */
  original: Method
}

/** The functions of `node:crypto` that return random values. Its `getRandomValues` calls that of Web Crypto. */
export const secureRandomNames = [
  ...['randomBytes', 'randomFill', 'randomFillSync', 'randomInt', 'randomUUID', 'randomUUIDv7'],
  ...['generateKeySync', 'generateKeyPairSync', 'generatePrimeSync', 'encapsulate'],
  ...['pseudoRandomBytes', 'prng', 'rng'],
]

/** Properties that are replaced and restored together. */
class Swap {
  /** True from before the first change until after the last one is undone. */
  isActive = false
  readonly #findSlots: () => readonly Slot[]
  #slots: readonly Slot[] | undefined

  constructor(findSlots: () => readonly Slot[]) {
    this.#findSlots = findSlots
  }

  around<Result>(work: () => Result): Result {
    if (this.isActive) return work()
    try {
      this.replace()
      return work()
    } finally {
      this.restore()
    }
  }

  replace(): void {
    if (this.isActive) return
    this.#slots ??= this.#findSlots()
    for (const slot of this.#slots) {
      slot.found = slot.owner[slot.key] as Method
      if (slot.found !== slot.replacement) slot.original = slot.found
    }
    this.isActive = true
    for (const slot of this.#slots) slot.owner[slot.key] = slot.replacement
  }

  restore(): void {
    if (!this.isActive) return
    for (const slot of this.#slots ?? []) slot.owner[slot.key] = slot.found
    this.isActive = false
  }
}

export class ReplacedGlobals {
  /** Code compares constructors, so no other code may run while `Date` is replaced. */
  readonly #date: Swap
  readonly #functions: Swap
  #isKept = false
  #isHeld = false

  constructor(values: ReplayedValues) {
    this.#date = new Swap(() => dateSlotsFor(values))
    this.#functions = new Swap(() => functionSlotsFor(values))
  }

  /** Replaces the globals while synchronous work runs. Nested calls cost nothing. */
  during<Result>(work: () => Result): Result {
    return this.#date.isActive ? work() : this.amortize(() => this.#date.around(work))
  }

  /** Lets the calls of `during` in this work share the replacement of the functions, which takes microseconds. */
  amortize<Result>(work: () => Result): Result {
    return this.#functions.around(work)
  }

  /** Replaces them permanently, which also reaches the references that modules take as they load. Only for our own threads and processes. */
  keep(): void {
    this.#functions.replace()
    this.#date.replace()
    this.#isKept = true
  }

  /** Replaces them until the returned function is called, for work that awaits promises. */
  hold(): () => void {
    this.#functions.replace()
    this.#date.replace()
    this.#isHeld = true
    return () => {
      this.#isHeld = false
      this.restore()
    }
  }

  /** Completes the restoration, wherever a termination has interrupted the other methods. */
  restore(): void {
    if (this.#isKept || this.#isHeld) return
    this.#date.restore()
    this.#functions.restore()
  }
}

/** Returns no slot for a property that is missing or frozen. */
function slotOf(owner: unknown, key: string, replace: (original: () => Method) => Method): Slot[] {
  const { writable, set } = Object.getOwnPropertyDescriptor(owner ?? {}, key) ?? {}
  if (writable !== true && set === undefined) return []
  const value = (owner as Owner)[key] as Method
  const slot: Slot = {
    owner: owner as Owner,
    key,
    found: value,
    original: value,
    replacement: replace(() => slot.original),
  }
  return [slot]
}

function dateSlotsFor({ timeMs }: ReplayedValues): readonly Slot[] {
  const date = slotOf(globalThis, 'Date', original => dateFor(original as () => never, timeMs))
  return [
    ...date,
    ...date.flatMap(({ replacement }) => slotOf(replacement.prototype, 'constructor', () => replacement)),
  ]
}

function functionSlotsFor({ timeMs, random, refuse }: ReplayedValues): readonly Slot[] {
  /** The original is called if `instead` returns undefined. */
  const method = (
    owner: unknown,
    key: string,
    instead: (self: unknown, values: unknown[], original: Method) => unknown,
  ) =>
    slotOf(
      owner,
      key,
      original =>
        function (...values) {
          return instead(this, values, original()) ?? Reflect.apply(original(), this, values)
        },
    )
  const refused = (owner: unknown, keys: readonly string[]) =>
    keys.flatMap(key => method(owner, key, () => refuse(`crypto.${key}`)))
  // Browsers upcast events too, and some have no Temporal.
  const { process, crypto, Temporal } = globalThis as Partial<typeof globalThis>
  const nodeCrypto = process?.getBuiltinModule?.('node:crypto')
  const keyExchanges = [nodeCrypto?.ECDH, nodeCrypto?.DiffieHellman, nodeCrypto?.DiffieHellmanGroup]
  return [
    ...method(Math, 'random', random),
    ...method(formatGetter(), 'getter', (self, _, original) => {
      const format = original.call(self) as Method
      return (time: unknown = timeMs()) => format(time)
    }),
    ...method(Intl.DateTimeFormat.prototype, 'formatToParts', (self, [time], original) =>
      original.call(self, time === undefined ? timeMs() : time),
    ),
    ...Object.entries(temporalNow).flatMap(([key, convert]) =>
      method(Temporal?.Now, key, (_, [zone = Temporal?.Now.timeZoneId()]) => {
        const ms = timeMs()
        const instant = ms === undefined ? undefined : Temporal?.Instant.fromEpochMilliseconds(ms)
        const zoned = instant?.toZonedDateTimeISO(zone as Temporal.TimeZoneLike)
        return convert === null ? zoned : zoned?.[convert]()
      }),
    ),
    ...refused(nodeCrypto, secureRandomNames),
    ...keyExchanges.flatMap(exchange => refused(exchange?.prototype, ['generateKeys'])),
    ...refused(crypto && Object.getPrototypeOf(crypto), ['getRandomValues', 'randomUUID']),
  ]
}

/** The methods of `Temporal.Now`, each with the conversion of a zoned time that gives its result. */
const temporalNow = {
  instant: 'toInstant',
  zonedDateTimeISO: null,
  plainDateTimeISO: 'toPlainDateTime',
  plainDateISO: 'toPlainDate',
  plainTimeISO: 'toPlainTime',
} as const

/** It shares the prototype of the real class, so `instanceof` holds for dates from inside and outside. */
function dateFor(original: () => DateConstructor, timeMs: ReplayedValues['timeMs']): Method {
  function ReplayedDate(...values: unknown[]): unknown {
    const Original = original()
    const ms = values.length === 0 || new.target === undefined ? timeMs() : undefined
    if (new.target === undefined) return ms === undefined ? Original() : new Original(ms).toString()
    const target: unknown = new.target
    return Reflect.construct(
      Original,
      ms === undefined ? values : [ms],
      target === ReplayedDate ? Original : new.target,
    )
  }
  // Fake timers may have put a subclass in its place.
  let real: object = Date
  while ('UTC' in Object.getPrototypeOf(real)) real = Object.getPrototypeOf(real)
  Object.defineProperties(ReplayedDate, Object.getOwnPropertyDescriptors(real))
  return Object.assign(ReplayedDate, { now: () => timeMs() ?? original().now() })
}

/** `format` is a getter that returns a bound function, which reads the clock if it gets no date. This object exposes the getter. */
function formatGetter(): object {
  const { prototype } = Intl.DateTimeFormat
  let { get } = Object.getOwnPropertyDescriptor(prototype, 'format') ?? {}
  return {
    get getter() {
      return get
    },
    set getter(next) {
      get = next
      Reflect.defineProperty(prototype, 'format', { get } as PropertyDescriptor)
    },
  }
}
