// Gives SQL in `handle` the time and the random numbers of replayed code, by overriding SQLite's functions. An override also
// applies to column defaults, triggers and views. Everywhere else, it returns what SQLite's own function does.
import Sqlite, { type Database, type Statement } from 'better-sqlite3'
import { refuseInReplay, replayedRandom, replayedTimeMs } from '../../../../core/code/replayed.ts'

/** The date functions, each with the indexes of the arguments that are times. */
export const timeArguments: Readonly<Record<string, readonly number[]>> = {
  date: [0],
  time: [0],
  datetime: [0],
  julianday: [0],
  unixepoch: [0],
  strftime: [1],
  timediff: [0, 1],
}
export const keywords = { current_date: 'date', current_time: 'time', current_timestamp: 'datetime' }

const callsDateFunction = new RegExp(`\\b(?:${Object.keys(timeArguments).join('|')})["\`]?\\s*\\(`, 'i')
const namesNow = /'(?:now|subsec|subsecond)'/i
const isNow = (value: unknown): boolean =>
  typeof value === 'string' && /^(?:now|subsec|subsecond)$/i.test(value)

/** An index or a generated column accepts only deterministic functions; see `clock-in-schema.ts`. A constant call runs once in each execution. */
const dateOptions = { deterministic: true, safeIntegers: true }

/**
 * Overrides the functions that always read the clock or a random number. Returns a function to call before each statement
 * that is not part of an answer. It overrides the other date functions once they may receive `'now'`, because an override
 * is several times slower. `closeIterators` must end all running statements.
 */
export function replaySql(db: Database, closeIterators: () => void) {
  for (const [name, builtIn] of Object.entries(keywords))
    db.function(name, dateOptions, () => callWithTime(builtIn, []))
  for (const name of ['date', 'time', 'datetime', 'julianday', 'unixepoch'])
    db.function(name, dateOptions, () => callWithTime(name, []))
  db.function('strftime', dateOptions, format => callWithTime('strftime', [format]))
  db.function('random', () => {
    const [high = Math.random(), low = Math.random()] = [replayedRandom(), replayedRandom()]
    // Like SQLite, it avoids the smallest integer, for which `abs` fails.
    return (
      BigInt(Math.floor(high * 2 ** 32) - 2 ** 31) * 2n ** 32n + BigInt(Math.floor(low * (2 ** 32 - 1)) + 1)
    )
  })
  db.function('randomblob', { safeIntegers: true }, size => {
    refuseInReplay('randomblob')
    return callBuiltIn('randomblob', [size])
  })

  let isOverridden = false
  function notice(source: string, values: readonly unknown[] = []): void {
    if (isOverridden || !callsDateFunction.test(source)) return
    const bound = values.flatMap(value =>
      ArrayBuffer.isView(value) || !(value instanceof Object) ? value : Object.values(value),
    )
    if (!namesNow.test(source) && !bound.some(isNow)) return
    closeIterators()
    for (const name of Object.keys(timeArguments))
      db.function(name, { ...dateOptions, varargs: true }, (...input) => callWithTime(name, input))
    isOverridden = true
  }
  for (const source of db
    .prepare<[], string>('select sql from sqlite_schema where sql not null')
    .pluck()
    .all())
    notice(source)
  return notice
}

function callWithTime(name: string, values: readonly unknown[]): unknown {
  const replaced = [...values]
  for (const index of timeArguments[name] ?? []) {
    const timeMs = index === values.length || isNow(values[index]) ? replayedTimeMs() : undefined
    if (timeMs === undefined) continue
    // In place of a time, `subsec` means now, with that modifier.
    if (/^subsec/i.test(String(values[index])) && name !== 'timediff') replaced.push('subsec')
    replaced[index] = new Date(timeMs).toISOString()
  }
  return callBuiltIn(name, replaced)
}

/** A connection that overrides a function cannot call SQLite's own, so the thread has a second one for that. */
let builtIns: Database | undefined
/** By their SQL. SQLite limits the number of arguments, which bounds the size. */
const calls = new Map<string, Statement>()

function callBuiltIn(name: string, values: readonly unknown[]): unknown {
  const source = `select ${name}(${values.map(() => '?').join()})`
  builtIns ??= new Sqlite(':memory:')
  const statement = calls.get(source) ?? builtIns.prepare(source).pluck().safeIntegers()
  calls.set(source, statement)
  return statement.get(values)
}
