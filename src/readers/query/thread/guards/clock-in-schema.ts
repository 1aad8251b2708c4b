// Refuses the current time in an index, a generated column or a check, as SQLite does. SQLite cannot tell here, because
// the overrides of `replayed-sql.ts` are declared deterministic. An index would then lose track of its rows.
import { keywords, timeArguments } from './replayed-sql.ts'
import { sqlTokens, statementAt, wordAt } from './split-script.ts'

const changesSchema = /\b(?:create|alter)\b/i
const clockValues = ["'now'", "'subsec'", "'subsecond'"]
const zoneModifiers = ["'localtime'", "'utc'"]

/** Throws if a statement of the script has such a definition. */
export function refuseClockInSchema(script: string): void {
  if (!changesSchema.test(script)) return
  for (let start = 0; start < script.length;) {
    const { end } = statementAt(script, start)
    const found =
      changesSchema.test(wordAt(script, start)[0]) && findClock(sqlTokens(script.slice(start, end)))
    if (found)
      throw new Error(
        `non-deterministic use of ${found}. Store the time in an ordinary column, and compare it in the answer`,
      )
    start = end
  }
}

/** An open parenthesis, with the token before it and the index of its current argument. */
interface Group {
  readonly name: string
  argument: number
}

function findClock(tokens: readonly string[]): string | undefined {
  const kind = tokens.find(token => ['index', 'table', 'view', 'trigger', 'virtual'].includes(token))
  if (kind !== 'index' && kind !== 'table') return undefined
  const groups: Group[] = []
  for (const [at, token] of tokens.entries()) {
    // The rest of `create table … as select` runs once.
    if (groups.length === 0 && token === 'as' && tokens[at + 1] !== '(' && kind === 'table') return undefined
    const place = kind === 'index' ? 'an index' : placeOf(groups)
    if (place !== undefined) {
      // SQLite allows the keywords in a check.
      if (Object.hasOwn(keywords, token) && place !== 'a check') return `${token} in ${place}`
      // The outermost parenthesis of a table follows its name, which may be `time`.
      const inner = groups.slice(kind === 'table' ? 1 : 0)
      const call = inner.findLast(({ name }) => Object.hasOwn(timeArguments, name))
      if (call && readsClock(call, { token, previous: tokens[at - 1], isDirect: call === groups.at(-1) }))
        return `${call.name}() in ${place}`
    }
    const innermost = groups.at(-1)
    if (token === '(')
      groups.push({ name: (tokens[at - 1] ?? '').replaceAll(/["`[\]]/g, '').toLowerCase(), argument: 0 })
    else if (token === ')') groups.pop()
    else if (token === ',' && innermost) innermost.argument += 1
  }
  return undefined
}

function placeOf(groups: readonly Group[]): string | undefined {
  if (groups.some(({ name }) => name === 'check')) return 'a check'
  return groups.some(({ name }) => name === 'as') ? 'a generated column' : undefined
}

function readsClock(
  { name, argument }: Group,
  { token, previous = '', isDirect }: { token: string; previous: string | undefined; isDirect: boolean },
): boolean {
  const times = timeArguments[name] ?? []
  // A call without a time means now.
  if (token === ')') return isDirect && (previous === '(' || argument < (times[0] ?? 0))
  const isValue = ['(', ',', 'then', 'else'].includes(previous)
  return isValue && (times.includes(argument) ? clockValues : zoneModifiers).includes(token.toLowerCase())
}
