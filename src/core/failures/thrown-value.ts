// Reads a value that user code has thrown. It can be anything: a plain object, an object without a prototype, an error
// from another realm, a cycle, or an object whose getters throw. No function of this file throws.

/** How many levels of nested objects are shown. */
const depthMax = 4
/** How many fields are shown for one thrown value, on all levels together. */
const fieldsMax = 40
const fieldCharactersMax = 500

/** Classes such as `Response` keep these fields on their prototype. */
const inheritedFields = ['code', 'status', 'statusText']
/** These fields are shown elsewhere in a message, or not at all. */
const errorFields = ['message', 'stack', 'cause']
/** HTTP clients attach their request to what they throw, and a reason may be stored in an event. */
const secretField = /authorization|cookie|passw(or)?d|secret|token|api[-_]?key|^auth$|^_/i

const unreadable = 'a value that cannot be read'

export const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null

/** Returns undefined if the value has no such field, or if reading it throws. */
export function fieldOf(value: unknown, key: PropertyKey): unknown {
  try {
    return isObject(value) ? Reflect.get(value, key) : undefined
  } catch {
    return undefined
  }
}

export function stackOf(value: unknown): string | undefined {
  const stack = fieldOf(value, 'stack')
  return typeof stack === 'string' ? stack : undefined
}

/** Returns false for a revoked proxy or a broken getter, where even `instanceof` or a look at the name throws. */
export function isReadable(value: unknown): boolean {
  try {
    if (value instanceof Error) for (const key of ['name', 'message', 'code']) Reflect.get(value, key)
    return true
  } catch {
    return false
  }
}

export const truncate = (text: string, charactersMax: number): string =>
  text.length > charactersMax ? `${text.slice(0, charactersMax).toWellFormed()}…` : text

/** Describes the value without its causes: an error by its message, and another object by its fields. */
export function describeThrown(value: unknown): string {
  try {
    const walk = { path: [], fieldsLeft: fieldsMax }
    if (!isObject(value)) return typeof value === 'string' ? value : show(value, walk)
    const message = fieldOf(value, 'message')
    if (typeof message !== 'string' || message === '') return show(value, walk)
    if (value instanceof Error) return message
    const details = entriesOf(value).filter(
      ([key, field]) => !isObject(field) && !errorFields.includes(String(key)),
    )
    return details.length === 0 ? message : `${message} (${showEntries(details, walk)})`
  } catch {
    return unreadable
  }
}

interface Walk {
  /** The objects that contain the current value. */
  readonly path: object[]
  fieldsLeft: number
}

/** The key is undefined for an item of a list. */
type Entry = readonly [key: string | undefined, value: unknown]

function show(value: unknown, walk: Walk): string {
  if (typeof value === 'string') return JSON.stringify(truncate(value, fieldCharactersMax))
  if (typeof value === 'function') return `function ${value.name}`
  if (!isObject(value)) return String(value)
  if (walk.path.length >= depthMax || walk.path.includes(value)) return '…'
  walk.path.push(value)
  try {
    return showObject(value, walk)
  } catch {
    return unreadable
  } finally {
    walk.path.pop()
  }
}

function showObject(value: object, walk: Walk): string {
  if (Array.isArray(value) || value instanceof Set) {
    const items = Iterator.from<unknown>(value).take(fieldsMax + 1)
    return `[${showEntries([...items.map((item): Entry => [undefined, item])], walk)}]`
  }
  if (value instanceof Error) {
    const message = fieldOf(value, 'message') ?? ''
    if (message !== '') return show(message, walk)
    const code = fieldOf(value, 'code')
    return code === undefined ? String(value.name) : `${value.name} (code: ${show(code, walk)})`
  }
  const text = ownTextOf(value)
  if (text !== undefined) return truncate(text, fieldCharactersMax)
  const entries = entriesOf(value).filter(([key]) => walk.path.length > 1 || key !== 'cause')
  return entries.length === 0 ? 'an empty object' : `{ ${showEntries(entries, walk)} }`
}

/** Returns what the object's own `toString` says, as for a date or a buffer. */
function ownTextOf(value: object): string | undefined {
  try {
    const text = String(value)
    return text === '' || text.startsWith('[object ') ? undefined : text
  } catch {
    // The object has no prototype, so its fields are shown instead.
    return undefined
  }
}

function entriesOf(value: object): readonly Entry[] {
  const entries: readonly Entry[] =
    value instanceof Map
      ? [...value].map(([key, field]) => [String(key), field])
      : [...new Set([...inheritedFields, ...Object.keys(value)])].map(key => [key, fieldOf(value, key)])
  return entries.filter(([, field]) => field !== undefined && typeof field !== 'function')
}

function showEntries(entries: readonly Entry[], walk: Walk): string {
  const shown: string[] = []
  for (const [key, field] of entries) {
    if (walk.fieldsLeft === 0) return [...shown, '…'].join(', ')
    walk.fieldsLeft -= 1
    if (key === undefined) shown.push(show(field, walk))
    else
      shown.push(`${truncate(key, fieldCharactersMax)}: ${secretField.test(key) ? '…' : show(field, walk)}`)
  }
  return shown.join(', ')
}
