// Corrects a call of `send-command` or `query` with the names and fields of the running application, or lists them.
import { findNearest } from '../../api/input/suggest.ts'
import { splitAggregate } from '../arguments/aggregate-arguments.ts'
import type { Io } from '../io.ts'
import { type Catalog, type Field, readCatalog } from './catalog.ts'
import { correctData, plain } from './correct-data.ts'
import type { Call } from './read-call.ts'

export interface Lesson {
  /** The call that was probably meant. */
  readonly meant?: Call | undefined
  /** The names to choose from, each with its description. */
  readonly list?: { readonly heading: string; readonly rows: readonly (readonly [string, string])[] }
  /** The operands of the call, with placeholders for those that are missing. */
  readonly usage?: readonly string[]
}

const dataPlaceholder = '[key=text|key:=json]'

const kinds = {
  commands: { owners: 'Aggregate types:', calls: 'Commands', names: ['<type>', '<id>', '<command>'] },
  questions: { owners: 'Queries:', calls: 'Questions', names: ['<name>', '<question>'] },
}

/** `isCorrected` says that the name of the command was corrected already. */
export async function teachApplicationCall(io: Io, call: Call, isCorrected: boolean): Promise<Lesson> {
  const kind = call.path[0] === 'query' ? 'questions' : 'commands'
  const { owners, calls, names } = kinds[kind]
  const catalog = await readCatalog(io, call.target, kind)
  const words = kind === 'commands' ? splitAggregate(call.operands) : splitQuestion(call.operands, catalog)
  const usage = (known: readonly string[]) => [...known, ...names.slice(known.length), dataPlaceholder]
  const [typedOwner, ...rest] = words
  const owner = findName(typedOwner, catalog)
  if (owner === undefined) {
    const rows = [...catalog].map(([name, own]) => [name, [...own.keys()].join(', ')] as const)
    return { list: { heading: owners, rows }, usage: usage([]) }
  }
  const own = catalog.get(owner) ?? new Map<string, readonly Field[]>()
  const lacksId = kind === 'commands' && own.has(rest[0] ?? '') && /^$|[={]/.test(rest[1] ?? '')
  const head = kind === 'commands' ? [owner, ...(lacksId ? ['<id>'] : rest.splice(0, 1))] : [owner]
  const [typedName, ...data] = rest
  const name = findName(typedName, own)
  if (name === undefined) {
    const rows = [...own].map(([one, fields = []]) => [one, fields.map(describeField).join(' ')] as const)
    return { list: { heading: `${calls} of ${owner}:`, rows }, usage: usage(head) }
  }
  const operands = [...head, name]
  const fields = own.get(name)
  const meant = correctData({ ...call, operands }, data, fields)
  // Writing `type/id` as two words corrects nothing.
  const asTyped = kind === 'commands' ? words : call.operands
  const differs = call.unknown.length > 0 || meant?.operands.join('\0') !== asTyped.join('\0')
  if (meant !== null && (isCorrected || differs)) return { meant }
  return { usage: [...operands, ...(fields?.map(describeField) ?? [dataPlaceholder])] }
}

/** Reads `balance.get` and `balance/get` as two words, unless a query has that name. */
function splitQuestion(operands: readonly string[], catalog: Catalog): readonly string[] {
  const [first = '', ...rest] = operands
  const parts = /^(.+)[./](.+)$/.exec(first)?.slice(1)
  return parts !== undefined && catalog.has(parts[0] ?? '') && !catalog.has(first)
    ? [...parts, ...rest]
    : operands
}

/** Finds the name that was meant. If no names are known, any name may be right. */
function findName(typed: string | undefined, known: ReadonlyMap<string, unknown>): string | undefined {
  if (typed === undefined || known.size === 0 || known.has(typed)) return typed
  const names = [...known.keys()]
  const [begun, ...others] = names.filter(name => plain(name).startsWith(plain(typed)))
  return (others.length === 0 ? begun : undefined) ?? findNearest(typed, names) ?? undefined
}

function describeField({ name, kind, isText, isRequired }: Field): string {
  const pair = `${name}${isText || kind === 'value' ? '=' : ':='}<${kind}>`
  return isRequired ? pair : `[${pair}]`
}
