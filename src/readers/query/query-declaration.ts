// Normalizes both forms of a query (projection) to one declaration, which the host and the runner share.

import { removedEventType } from '../../core/aggregate/system-types.ts'
import { indexesAfter, tokensOf } from '../../core/code/source-tokens.ts'
import type { EventFilter } from '../../core/events/event-filter.ts'
import { toJsonSchema } from '../../core/json/json-schema.ts'
import { type NonJsonSchema, nonJsonSchemasOfQuery } from '../../core/json/non-json-schemas.ts'
import { checkReaderName } from '../reactions/check-options.ts'
import { type AnyQuery, type AnyQueryFunction, checkQuery, type QueryQuestion } from './define-query.ts'

/** The current and the original name of a query. The read model is always stored under the original name. */
export interface QueryNames {
  readonly name: string
  /** The original name. It equals `name` if the query was never renamed. */
  readonly formerly: string
}

/** Everything that a query declares, with its defaults. It is plain data, so a thread sends it whole. */
export interface QueryDeclaration extends QueryNames {
  readonly form: 'definition' | 'function'
  readonly version: number
  readonly rebuildOn: 'code' | 'version'
  readonly filter: EventFilter
  /** Undefined for the causal order. */
  readonly order: 'cluster' | 'partition' | undefined
  readonly needsEnded: boolean | undefined
  readonly handlesRemoved: boolean
  readonly copies: number | undefined
  readonly questions: readonly QueryQuestion[]
  readonly slowAnswers: readonly string[]
  readonly takesMessages: boolean
  /** False if `init` only runs SQL, and no other function leaves the connection or a statement in an outer variable. */
  readonly mayKeepDatabase: boolean
  readonly onError: 'retry' | 'park' | 'stop'
  /** The number of attempts before an entry is parked. */
  readonly attempts: number
  readonly afterParked: 'hold' | 'handle'
  /** Only the query's thread sees the definition, so it finds these for `status`. */
  readonly nonJsonSchemas: readonly NonJsonSchema[]
}

/** Whether the query decides itself what becomes of the rows of a deleted aggregate. Any other query is rebuilt. */
export const handlesDeletions = (query: {
  readonly filter: EventFilter
  readonly handlesRemoved?: boolean | undefined
  readonly needsEnded: boolean | undefined
}): boolean =>
  query.filter.eventTypes?.includes(removedEventType) ??
  (query.handlesRemoved === true || query.needsEnded === false)

export interface FullQuery extends QueryDeclaration {
  readonly form: 'definition'
  readonly definition: AnyQuery
  readonly call?: never
}

/** It takes the name of its file, or the name of the function. */
export interface FunctionQuery extends QueryDeclaration {
  readonly form: 'function'
  readonly call: AnyQueryFunction
  readonly definition?: never
}

/** A declaration with its code. */
export type NormalQuery = FullQuery | FunctionQuery

type Settings = Omit<AnyQuery, 'handle'> & { readonly handle?: unknown }

const attemptsDefault = 5

/** Throws INVALID_ARGUMENT if `value` is not a query. `name` applies only to the function form. */
export function normalizeQuery(value: unknown, name?: string): NormalQuery {
  if (typeof value === 'function') {
    const own = name ?? value.name
    checkReaderName('query', own)
    return { ...withDefaults({ name: own }), form: 'function', call: value as AnyQueryFunction }
  }
  checkQuery(value)
  return { ...withDefaults(value), form: 'definition', definition: value }
}

export const declarationOf = ({ definition: _, call: __, ...declaration }: NormalQuery): QueryDeclaration =>
  declaration

export const questionNamesOf = ({ questions }: QueryDeclaration): readonly string[] =>
  questions.map(({ question }) => question)

const withDefaults = (settings: Settings): Omit<QueryDeclaration, 'form'> => ({
  name: settings.name,
  formerly: settings.formerly ?? settings.name,
  version: settings.version ?? 1,
  rebuildOn: settings.rebuildOn ?? 'code',
  filter: settings.filter ?? {},
  order: settings.order,
  needsEnded: settings.needsEnded,
  handlesRemoved: settings.handlesRemoved === true,
  copies: settings.copies,
  questions: describeQuestions(settings),
  slowAnswers: settings.slowAnswers ?? [],
  takesMessages: settings.onMessage !== undefined,
  mayKeepDatabase: mayKeepDatabase(settings),
  onError: settings.onError ?? 'retry',
  attempts: settings.attempts ?? attemptsDefault,
  afterParked: settings.afterParked ?? 'hold',
  nonJsonSchemas: nonJsonSchemasOfQuery(settings),
})

function mayKeepDatabase({ init, handle, answer = {} }: Settings): boolean {
  const answers = Object.values(answer).map(found => (typeof found === 'function' ? found : found.answer))
  return (
    (init !== undefined && !onlyRunsSql(String(init))) || [handle, ...answers].map(String).some(assignsDb)
  )
}

/** Finds `insert ??= db.prepare(…)` and `orm = drizzle(db)`, but no declaration. */
function assignsDb(source: string): boolean {
  const tokens = tokensOf(source)
  return indexesAfter(tokens, 'db').some(after => {
    const at = tokens[after - 2] === '(' ? after - 4 : after - 2
    const [keyword = '', target = '', operator = ''] = [tokens[at - 2], tokens[at - 1], tokens[at]]
    const isDeclared = ['const', 'let', 'var'].includes(keyword) || ['}', ']'].includes(target)
    return ['??=', '||='].includes(operator) || (operator === '=' && !isDeclared)
  })
}

/** Whether the function uses its one parameter for nothing but `exec` and `pragma`. */
function onlyRunsSql(source: string): boolean {
  const [head, inList, alone] = /^[\w\s]*\(\s*(\w*)\s*\)(?:\s*=>)?|^(\w+)\s*=>/.exec(source) ?? []
  if (head === undefined || /\[native code]|\barguments\b/.test(source)) return false
  const tokens = tokensOf(source.slice(head.length))
  // An inner function could outlive the call.
  if (tokens.includes('=>') || tokens.includes('function')) return false
  return indexesAfter(tokens, inList ?? alone ?? '').every(
    at => tokens[at] === '.' && ['exec', 'pragma'].includes(tokens[at + 1] ?? ''),
  )
}

/** Understands `db =>`, `(db)` and `(db, { id, limit = 10 })`. Any other function may take any name. */
function namesIn(source: string): Pick<QueryQuestion, 'names'> {
  const head = /^[\w\s]*(?:=>|\([\w\s]*(?:\)(?! \{ \[native)|,\s*\{([\w\s,:=]*)\}))/.exec(source)
  return head === null ? {} : { names: head[1]?.match(/(?<=(^|,)\s*)\w+/g) ?? [] }
}

const describeQuestions = ({ answer = {} }: Settings): readonly QueryQuestion[] =>
  Object.entries(answer).map(([question, found]) => {
    if (typeof found === 'function') return { question, parameters: null, ...namesIn(String(found)) }
    const schema = toJsonSchema(found.parameters)
    return { question, parameters: schema === undefined ? null : JSON.parse(JSON.stringify(schema)) }
  })
