// What JSON can say, and what it would say otherwise. `JSON.stringify` makes null of NaN and {} of a Set, `JSON.parse` rounds
// 9007199254740993: what rests for ever would not be what was meant, and nobody would be told.

const encoder = /* @__PURE__ */ new TextEncoder()
const decoder = /* @__PURE__ */ new TextDecoder()

/** JSON in UTF-8, as it goes to other nodes and threads. The bytes have a buffer of their own. */
export const encodeJson = (value: unknown): Uint8Array<ArrayBuffer> => encoder.encode(JSON.stringify(value))
export const decodeJson = <T = unknown>(bytes: Uint8Array): T => JSON.parse(decoder.decode(bytes)) as T

/** Something that JSON, or JavaScript reading it, would change. The message names it: `data.tags is a Set; allowed: JSON`. */
export class NotJson extends Error {
  override readonly name = 'NotJson'
}

/**
 * The value as `JSON.parse(JSON.stringify(value))` gives it, in the time of a copy. Properties that are undefined are left
 * out, and an object with `toJSON` becomes its result. Throws {@link NotJson} for what would be lost: NaN, Infinity, bigints,
 * symbols, functions, and objects that keep what they hold to themselves, as Map, Set, Error, RegExp and Promise do.
 */
export function toJson(value: unknown, name: string): unknown {
  try {
    return convert(value, name, null)
  } catch (cause) {
    if (!(cause instanceof RangeError)) throw cause
    throw new NotJson(`${name} holds itself, or is nested too deeply; allowed: JSON`, { cause })
  }
}

/** The place of a part is written out for a complaint only. Of the whole value, the key is null. */
type Key = string | number | null

function convert(value: unknown, holder: string, key: Key): unknown {
  switch (typeof value) {
    case 'string':
    case 'boolean':
    case 'undefined':
      return value
    case 'number':
      // JSON has no -0.
      return Number.isFinite(value) ? value + 0 : refuse(pathOf(holder, key), String(value))
    case 'object':
      if (value === null) return null
      return typeof (value as { readonly toJSON?: unknown }).toJSON === 'function'
        ? convertResult(value as { toJSON(key: string): unknown }, holder, key)
        : convertObject(value, pathOf(holder, key))
    default:
      return refuse(pathOf(holder, key), `a ${typeof value}`)
  }
}

/** `toJSON` is not asked again for what it returned. */
function convertResult(value: { toJSON(key: string): unknown }, holder: string, key: Key): unknown {
  const result = value.toJSON(String(key ?? ''))
  if (result === null && tagOf(value) === 'Date') return refuse(pathOf(holder, key), 'an invalid Date')
  return typeof result === 'object' && result !== null
    ? convertObject(result, pathOf(holder, key))
    : convert(result, holder, key)
}

function convertObject(value: object, path: string): unknown {
  if (Array.isArray(value))
    // An element cannot be left out.
    return Array.from(value, (part: unknown, place) => convert(part, path, place) ?? null)
  const isPlain = Object.getPrototypeOf(value) === Object.prototype
  if (!isPlain) {
    if (isRaw(value)) return fromJson(value.rawJSON, path)
    const tag = tagOf(value)
    if (tag === 'Number' || tag === 'String' || tag === 'Boolean') return convert(value.valueOf(), path, null)
    if (isClosed(value, tag)) return refuse(path, `${/^[AEIO]/.test(tag) ? 'an' : 'a'} ${tag}`)
  }
  const parts = value as Readonly<Record<string, unknown>>
  const converted: Record<string, unknown> = {}
  for (const key of Object.keys(parts)) {
    const part = parts[key]
    // A method of its own that an instance of a class has is none of its data.
    const isMethod = typeof part === 'function' && (!isPlain || key === 'toJSON')
    const result = isMethod ? undefined : convert(part, path, key)
    if (result === undefined) continue
    // An assignment would change the prototype.
    if (key === '__proto__') Object.defineProperty(converted, key, { ...property, value: result })
    else converted[key] = result
  }
  return converted
}

const property = { enumerable: true, writable: true, configurable: true }

/** `Set` of a Set; `Object` of plain objects and of most instances of classes. */
const tagOf = (value: object): string => Object.prototype.toString.call(value).slice(8, -1)

/** What it holds is not in its properties, or not only there. */
const isClosed = (value: object, tag: string): boolean =>
  /^(Error|Map|Set|RegExp|Promise|[A-Z]\w+Array)$/.test(tag) ||
  (tag !== 'Object' && Object.keys(value).length === 0)

/** Digits that a program gave with `JSON.rawJSON`. */
const isRaw = (value: object): value is { readonly rawJSON: string } =>
  (JSON as unknown as { isRawJSON(value: unknown): boolean }).isRawJSON(value)

const refuse = (path: string, found: string): never => {
  throw new NotJson(`${path} is ${found}; allowed: JSON`)
}

const pathOf = (holder: string, key: Key): string => {
  if (key === null) return holder
  if (typeof key === 'number') return `${holder}[${key}]`
  if (!/^[\p{L}_$][\p{L}\p{N}_$]*$/u.test(key)) return `${holder}[${JSON.stringify(key)}]`
  return holder === '' ? key : `${holder}.${key}`
}

/**
 * `JSON.parse` for what comes in: it changes no number. `where` begins a complaint. Throws SyntaxError, and {@link NotJson} for
 * a whole number beyond 2^53 that JavaScript would round.
 */
export function fromJson(text: string, where: string): unknown {
  if (!mayBeRounded(text)) return JSON.parse(text) as unknown
  const value = parseWith(text, source => new Rounded(source))
  complainOfRounded(value, where, '')
  return value
}

/** `JSON.parse` for what is written again, and not looked at: there, `JSON.stringify` gives back every digit. */
export const fromJsonToWrite = (text: string): unknown =>
  mayBeRounded(text)
    ? parseWith(text, source => (JSON as unknown as { rawJSON(text: string): unknown }).rawJSON(source))
    : (JSON.parse(text) as unknown)

/**
 * `JSON.parse` for what rests already and is never refused: code sees numbers, as JavaScript rounds them, and `JSON.stringify`
 * of the whole object or list gives back every digit.
 */
export function fromStoredJson(text: string): unknown {
  const value = JSON.parse(text) as unknown
  if (typeof value !== 'object' || value === null || !mayBeRounded(text)) return value
  const exact = fromJsonToWrite(text)
  if (JSON.stringify(exact) !== JSON.stringify(value))
    Object.defineProperty(value, 'toJSON', { value: () => exact, configurable: true, writable: true })
  return value
}

/** A copy of what {@link fromStoredJson} returned, which shares nothing with it. */
export function copyJson(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return withDigitsOf(value, value.map(copyJson))
  // A spread also copies a key __proto__ as what it is.
  const copy = { ...value } as Record<string, unknown>
  for (const key of Object.keys(copy)) {
    const part = copy[key]
    if (typeof part === 'object' && part !== null) copy[key] = copyJson(part)
  }
  return withDigitsOf(value, copy)
}

/** What writes the digits that JavaScript rounds is no part of the data. */
function withDigitsOf(value: object, copy: object): object {
  const exact = Object.getOwnPropertyDescriptor(value, 'toJSON')
  return exact === undefined || exact.enumerable === true
    ? copy
    : Object.defineProperty(copy, 'toJSON', exact)
}

/** The same for an event in its envelope, whose data are also taken by themselves. */
export function parseEnvelope<Envelope extends { readonly data?: unknown }>(text: string): Envelope {
  const event = JSON.parse(text) as Envelope
  if (!mayBeRounded(text)) return event
  const { data } = fromJsonToWrite(text) as Envelope
  return data === undefined ? event : { ...event, data: fromStoredJson(JSON.stringify(data)) }
}

/** Cheap: true for every text with a number that JavaScript rounds, and for a few others. */
export const mayBeRounded = (text: string): boolean => /(?:^|[[:,\s])-?(?:\d{16}|\d[\d.]*[eE])/.test(text)

class Rounded {
  readonly source: string
  constructor(source: string) {
    this.source = source
  }
}

function parseWith(text: string, replace: (source: string) => unknown): unknown {
  const revive = (_key: string, value: unknown, context?: { readonly source?: string }): unknown =>
    typeof value === 'number' && context?.source !== undefined && isRounded(value, context.source)
      ? replace(context.source)
      : value
  return JSON.parse(text, revive) as unknown
}

/** Fractions are rounded everywhere, and everybody knows. */
const isRounded = (value: number, source: string): boolean =>
  !Number.isSafeInteger(value) &&
  (Number.isInteger(value) || !Number.isFinite(value)) &&
  digitsOf(source) !== digitsOf(String(value))

/** Those that count: of -1200, 1.2e3 and 1200.0 they are 12. */
const digitsOf = (number: string): string =>
  number
    .replace(/[eE].*$/, '')
    .replace(/[-.]/g, '')
    .replace(/^0+|0+$/g, '')

function complainOfRounded(value: unknown, where: string, path: string): void {
  if (typeof value !== 'object' || value === null) return
  if (value instanceof Rounded) {
    const { source } = value
    const shown = source.length > 40 ? `${source.slice(0, 40)}…` : source
    throw new NotJson(
      `${where}${path === '' ? '' : `: ${path}`} is ${shown}, which JavaScript rounds to ${Number(source)}; ` +
        `allowed: whole numbers up to ${Number.MAX_SAFE_INTEGER}, and longer ones as a text: "${shown}"`,
    )
  }
  for (const [key, part] of Array.isArray(value) ? value.entries() : Object.entries(value))
    complainOfRounded(part, where, pathOf(path, key))
}
