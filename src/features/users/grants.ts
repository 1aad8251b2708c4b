// Turns the grants of `may` into the permissions that access tokens have too. The values come from claims, so they are
// never parsed as patterns, and a missing or malformed value grants nothing.
import type { AnyAggregate } from '../../core/aggregate.ts'
import type { CommandOf } from '../../core/aggregate-types.ts'
import { isPromise } from '../../core/check-definition.ts'
import type { FixedParameters } from '../../core/fixed-parameters.ts'
import { showValue } from '../../core/format.ts'
import { type Pattern, type Permission, type Rights, startingWith } from '../../core/rights.ts'
import { isSystemType } from '../../core/system-types.ts'
import type { AnyQuery } from '../../readers/query/define-query.ts'
import type { ParametersOf, QuestionOf } from '../../readers/query/query-types.ts'

/** Something that a user may do. Only the methods of {@link Allow} create one. */
export interface Grant {
  /** Marks the type, so that no other object passes as a grant. */
  readonly '~grant': true
}

/** The result of `may`. Lists may be nested, and falsy items are skipped, as in `isAdmin && allow.query(…)`. */
export type Grants = readonly (Grant | Grants | false | null | undefined | '' | 0)[]

/**
 * Selects aggregates by id: one exact id, the ids that start with `<within>/`, or `allow.anyId`. A missing or empty value,
 * or a `within` that contains a slash, selects none.
 */
export type GrantedIds = string | { readonly within: string | undefined } | Allow['anyId'] | undefined

/** Creates the grants that `may` returns. Aggregates and queries are given by their definitions or their names. */
export interface Allow {
  /** Selects all aggregates of a type, of every tenant. */
  readonly anyId: symbol
  /** Allows the listed commands. */
  execute<Target extends AnyAggregate | string>(
    aggregate: Target,
    ids: GrantedIds,
    commands: readonly (Target extends AnyAggregate ? CommandOf<Target>['type'] : string)[],
  ): Grant
  /** Allows reading the current state. */
  load(aggregate: AnyAggregate | string, ids: GrantedIds): Grant
  /** Allows reading and following the events with their metadata, and seeing them in the outcomes of commands. */
  events(aggregate: AnyAggregate | string, ids: GrantedIds): Grant
  /**
   * Allows asking and watching a question. The parameters in `fixed` must have these values, and the others are free. If
   * `fixed` is passed but is empty, or has a missing or empty value, nothing is granted.
   */
  query<
    Target extends AnyQuery | string,
    Question extends Target extends AnyQuery ? QuestionOf<Target> : string,
  >(
    query: Target,
    question: Question,
    fixed?: Target extends AnyQuery
      ? {
          readonly [Name in keyof ParametersOf<Target, Question & QuestionOf<Target>>]?:
            | string
            | number
            | boolean
            | undefined
        }
      : Readonly<Record<string, string | number | boolean | undefined>>,
  ): Grant
}

/** Every request scans the user's permissions. */
const permissionsMax = 1000

const anyId = Symbol('any id')

class Granted implements Grant {
  readonly '~grant' = true
  readonly permissions: Rights
  constructor(permissions: Rights) {
    this.permissions = permissions
  }
}

const isText = (value: unknown): value is string => typeof value === 'string' && value !== ''

/** Names come from the application's code, so a wrong one is a mistake that the operator must see. */
function nameOf(what: string, name: unknown): Pattern {
  if (isText(name) && !isSystemType(name)) return [name]
  throw new Error(`${what} is ${showValue(name)}; allowed: a definition or a name of the application`)
}

function patternOf(ids: unknown): Pattern | null {
  if (ids === anyId) return startingWith('')
  if (isText(ids)) return [ids]
  const { within } = (ids ?? {}) as { readonly within?: unknown }
  return isText(within) && !within.includes('/') ? startingWith(`${within}/`) : null
}

function onAggregates(
  verb: 'execute' | 'load' | 'events',
  aggregate: AnyAggregate | string,
  ids: unknown,
): Permission | null {
  const type = nameOf(`the aggregate of allow.${verb}`, (aggregate as AnyAggregate)?.type ?? aggregate)
  const id = patternOf(ids)
  return id === null ? null : { verb, patterns: [type, id] }
}

function isFixed(fixed: unknown): fixed is FixedParameters {
  if (typeof fixed !== 'object' || fixed === null || Array.isArray(fixed)) return false
  const values = Object.values(fixed)
  return (
    values.length > 0 && values.every(one => isText(one) || Number.isFinite(one) || typeof one === 'boolean')
  )
}

const granted = (permission: Permission | null): Grant => new Granted(permission === null ? [] : [permission])

export const allow: Allow = Object.freeze<Allow>({
  anyId,
  execute(aggregate, ids, commands) {
    if (!Array.isArray(commands))
      throw new Error(`the commands of allow.execute are ${showValue(commands)}; allowed: a list of names`)
    const names = commands.map(command => nameOf('a command of allow.execute', command))
    const base = onAggregates('execute', aggregate, ids)
    return new Granted(
      base === null ? [] : names.map(name => ({ ...base, patterns: [...base.patterns, name] })),
    )
  },
  load: (aggregate, ids) => granted(onAggregates('load', aggregate, ids)),
  events: (aggregate, ids) => granted(onAggregates('events', aggregate, ids)),
  query(query, question, ...rest) {
    const patterns = [
      nameOf('the query of allow.query', (query as AnyQuery)?.name ?? query),
      nameOf('the question of allow.query', question),
    ]
    // An argument that is undefined comes from a missing claim, and must not mean that all parameters are free.
    if (rest.length === 0) return granted({ verb: 'query', patterns })
    const [fixed] = rest
    return granted(isFixed(fixed) ? { verb: 'query', patterns, fixed: { ...fixed } } : null)
  },
})

/** Throws an Error unless `grants` is what `may` has to return. */
export function toRights(grants: unknown): Rights {
  if (isPromise(grants)) throw new Error('it returned a promise; allowed: a list, returned synchronously')
  if (!Array.isArray(grants)) throw new Error(`it returned ${showValue(grants)}; allowed: a list of grants`)
  const rights = grants.flat(Number.POSITIVE_INFINITY).flatMap((item: unknown) => {
    if (item instanceof Granted) return item.permissions
    if (item) throw new Error(`its list has ${showValue(item)}; allowed: the results of allow.…(), or false`)
    return []
  })
  if (rights.length <= permissionsMax) return rights
  throw new Error(`it granted ${rights.length} permissions; allowed: ${permissionsMax}. Use { within }`)
}
