// Turns the grants of `may` into the permissions that access tokens have too. The values come from claims, so they are
// never parsed as patterns, and a missing or malformed value grants nothing.

import type { FixedParameters } from '../../core/access/fixed-parameters.ts'
import { type Pattern, type Permission, type Rights, startingWith } from '../../core/access/rights.ts'
import type { AnyAggregate } from '../../core/aggregate/aggregate.ts'
import type { CommandOf, StateOf } from '../../core/aggregate/aggregate-types.ts'
import { isSystemType } from '../../core/aggregate/system-types.ts'
import { isPromise } from '../../core/code/check-definition.ts'
import { showValue } from '../../core/text/format.ts'
import type { AnyQuery } from '../../readers/query/define-query.ts'
import type { ParametersOf, QuestionOf } from '../../readers/query/query-types.ts'
import {
  type ConditionalGrant,
  isTenantId,
  type PlacedSelector,
  Selector,
} from './members/conditional-grants.ts'
import { runRule } from './run-rule.ts'

/** Something that a user may do. Only the methods of {@link Allow} create one. */
export interface Grant {
  /** Marks the type, so that no other object passes as a grant. */
  readonly '~grant': true
}

/** The result of `may`. Lists may be nested, and falsy items are skipped, as in `isAdmin && allow.query(…)`. */
export type Grants = readonly (Grant | Grants | false | null | undefined | '' | 0)[]

/** The ids of the aggregates whose state meets a condition. Only `allow.idsWhere` creates one. */
export interface IdSelector {
  /** Marks the type, so that no other object passes as a selector. */
  readonly '~selector': true
}

/**
 * Selects aggregates by id: one exact id, the ids that start with `within` and the separator, or `allow.anyId`. A missing or
 * empty value, or a `within` that contains the separator or a slash, selects none.
 */
export type GrantedIds =
  string | IdSelector | { readonly within: string | IdSelector | undefined } | Allow['anyId'] | undefined

/** Creates the grants that `may` returns. Aggregates and queries are given by their definitions or their names. */
export interface Allow {
  /** Selects all aggregates of a type, of every tenant. */
  readonly anyId: symbol
  /** Leaves a parameter of a question to the caller, as in `{ page: allow.anyValue }`. */
  readonly anyValue: symbol
  /**
   * Selects the aggregates for whose state `condition` returns true. Use the result as an id, a `within` or a fixed
   * parameter, and never as a boolean. The node checks only the aggregate that a request names. The condition must be
   * synchronous, and gets the state as frozen JSON.
   */
  idsWhere<Target extends AnyAggregate | string>(
    aggregate: Target,
    condition: (state: Target extends AnyAggregate ? StateOf<Target> : unknown) => boolean,
  ): IdSelector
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
   * Allows asking and watching a question. The parameters in `fixed` must have these values. The others are free in `may`,
   * and refused in `public`. If `fixed` is passed but is empty, or has a missing or empty value, nothing is granted.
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
            | IdSelector
            | Allow['anyValue']
            | undefined
        }
      : Readonly<Record<string, string | number | boolean | IdSelector | Allow['anyValue'] | undefined>>,
  ): Grant
}

/** Creates the grants that `public` returns. Only questions can be public. */
export interface PublicAllow extends Pick<Allow, 'query' | 'anyValue'> {}

/** Every request scans the user's permissions. */
const permissionsMax = 1000

const anyId = Symbol('any id')
const anyValue = Symbol('any value')

class Granted implements Grant {
  readonly '~grant' = true
  /** A part without selectors has no conditions. */
  readonly parts: readonly ConditionalGrant[]
  constructor(parts: readonly ConditionalGrant[]) {
    this.parts = parts
  }
}

const isText = (value: unknown): value is string => typeof value === 'string' && value !== ''

/** Names come from the application's code, so a wrong one is a mistake that the operator must see. */
function nameOf(what: string, name: unknown): string {
  if (isText(name) && !isSystemType(name)) return name
  throw new Error(`${what} is ${showValue(name)}; allowed: a definition or a name of the application`)
}

const typeOf = (method: string, aggregate: AnyAggregate | string): string =>
  nameOf(`the aggregate of allow.${method}`, (aggregate as AnyAggregate)?.type ?? aggregate)

function selectIds(ids: unknown, separator: string): readonly [Pattern, ...PlacedSelector[]] | null {
  if (ids === anyId) return [startingWith('')]
  if (isText(ids)) return [[ids]]
  if (ids instanceof Selector) return [startingWith(''), { type: 'id', selector: ids }]
  const { within } = (ids ?? {}) as { readonly within?: unknown }
  if (within instanceof Selector) return [startingWith(''), { type: 'within', selector: within }]
  return isTenantId(within, separator) ? [startingWith(within + separator)] : null
}

interface SelectedParameters {
  /** Undefined if all named parameters are free. */
  readonly fixed: FixedParameters | undefined
  readonly free: readonly string[]
  readonly selectors: readonly PlacedSelector[]
}

const noParameters: SelectedParameters = { fixed: undefined, free: [], selectors: [] }

function selectParameters(named: unknown): SelectedParameters | null {
  if (typeof named !== 'object' || named === null || Array.isArray(named)) return null
  const entries = Object.entries(named)
  const free = entries.flatMap(([name, one]) => (one === anyValue ? name : []))
  const values = entries.filter(([, one]) => isText(one) || Number.isFinite(one) || typeof one === 'boolean')
  const selectors = entries.flatMap(([name, selector]): PlacedSelector[] =>
    selector instanceof Selector ? [{ type: 'parameter', name, selector }] : [],
  )
  if (entries.length === 0 || free.length + values.length + selectors.length < entries.length) return null
  return { fixed: free.length === entries.length ? undefined : Object.fromEntries(values), free, selectors }
}

function idsWhere(aggregate: AnyAggregate | string, condition: (state: never) => unknown): Selector {
  const type = typeOf('idsWhere', aggregate)
  if (typeof condition !== 'function')
    throw new Error(
      `the condition of allow.idsWhere is ${showValue(condition)}; allowed: a function of the state`,
    )
  return new Selector(type, state =>
    runRule(`the condition on ${type}`, () => {
      const result = condition(state as never)
      if (isPromise(result)) throw new Error('it returned a promise; allowed: true or false')
      return result === true
    }),
  )
}

export function createAllow(separator = '/', { isPublic = false } = {}): Allow {
  const granted = (permissions: readonly Permission[], selectors: readonly PlacedSelector[] = []): Grant =>
    new Granted(permissions.map(widest => ({ widest, selectors, separator })))

  /** Each of the `endings` completes the patterns of one permission. */
  function onAggregates(
    verb: 'execute' | 'load' | 'events',
    aggregate: AnyAggregate | string,
    ids: unknown,
    endings: readonly (readonly Pattern[])[] = [[]],
  ): Grant {
    const type = typeOf(verb, aggregate)
    const [id, ...selectors] = selectIds(ids, separator) ?? []
    if (id === undefined) return granted([])
    const permissions = endings.map(ending => ({ verb, patterns: [[type], id, ...ending] }))
    return granted(permissions, selectors)
  }

  return Object.freeze<Allow>({
    anyId,
    anyValue,
    idsWhere,
    execute(aggregate, ids, commands) {
      if (!Array.isArray(commands))
        throw new Error(`the commands of allow.execute are ${showValue(commands)}; allowed: a list of names`)
      const endings = commands.map(command => [[nameOf('a command of allow.execute', command)]])
      return onAggregates('execute', aggregate, ids, endings)
    },
    load: (aggregate, ids) => onAggregates('load', aggregate, ids),
    events: (aggregate, ids) => onAggregates('events', aggregate, ids),
    query(query, question, ...rest) {
      const patterns = [
        [nameOf('the query of allow.query', (query as AnyQuery)?.name ?? query)],
        [nameOf('the question of allow.query', question)],
      ]
      // An argument that is undefined comes from a missing claim, and must not mean that all parameters are free.
      const selected = rest.length === 0 ? noParameters : selectParameters(rest[0])
      if (selected === null) return granted([])
      const { fixed, free, selectors } = selected
      return granted(
        [{ verb: 'query', patterns, ...(fixed && { fixed }), ...(isPublic && { free }) }],
        selectors,
      )
    },
  })
}

export interface UserRights {
  /** The permissions without conditions. */
  readonly rights: Rights
  readonly conditional: readonly ConditionalGrant[]
  /** See `UserSession`. */
  readonly possibleRights: Rights
}

/** Throws an Error unless `grants` is what `may` has to return. */
export function toRights(grants: unknown): UserRights {
  if (isPromise(grants)) throw new Error('it returned a promise; allowed: a list, returned synchronously')
  if (!Array.isArray(grants)) throw new Error(`it returned ${showValue(grants)}; allowed: a list of grants`)
  const parts = grants.flat(Number.POSITIVE_INFINITY).flatMap((item: unknown) => {
    if (item instanceof Granted) return item.parts
    if (item) throw new Error(`its list has ${showValue(item)}; allowed: the results of allow.…(), or false`)
    return []
  })
  if (parts.length > permissionsMax)
    throw new Error(`it granted ${parts.length} permissions; allowed: ${permissionsMax}. Use { within }`)
  return {
    rights: parts.filter(({ selectors }) => selectors.length === 0).map(({ widest }) => widest),
    conditional: parts.filter(({ selectors }) => selectors.length > 0),
    possibleRights: parts.map(({ widest }) => widest),
  }
}

/** Returns the permissions that everybody has. Throws PLUGIN_FAILED if the function fails, or grants anything but questions. */
export function toPublicRights(list: ((allow: PublicAllow) => Grants) | undefined): Rights {
  return runRule('public', () => {
    const allow = createAllow(undefined, { isPublic: true })
    const { rights, conditional } = toRights(list === undefined ? [] : list(allow))
    if (conditional.length > 0 || rights.some(({ verb }) => verb !== 'query'))
      throw new Error('only allow.query without allow.idsWhere can be public. Send commands through a route')
    return rights
  })
}
