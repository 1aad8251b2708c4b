// Grants that depend on an aggregate's state. A call names its tenant, and so turns such a grant into an ordinary permission
// with conditions. Nodes and `givenUser` share this code.

import type { FixedParameters } from '../../../core/access/fixed-parameters.ts'
import { coversCall, type Permission, type UserCall } from '../../../core/access/rights.ts'
import type { AggregateKey } from '../../../core/aggregate/command.ts'
import { checkName } from '../../../core/aggregate/names.ts'

/** The result of `allow.idsWhere`. */
export class Selector {
  readonly '~selector' = true
  readonly type: string
  /** Throws PLUGIN_FAILED if the application's condition fails. */
  readonly holds: (state: unknown) => boolean
  constructor(type: string, holds: (state: unknown) => boolean) {
    this.type = type
    this.holds = holds
  }
}

/** A selector, and the part of a call that names its tenant. */
export type PlacedSelector = { readonly selector: Selector } & (
  | { readonly type: 'id' | 'within' }
  | { readonly type: 'parameter'; readonly name: string }
)

export interface ConditionalGrant {
  /** The permission with any value in place of each selector. */
  readonly widest: Permission
  readonly selectors: readonly PlacedSelector[]
  readonly separator: string
}

export interface Condition extends AggregateKey {
  readonly holds: Selector['holds']
}

/** A permission for one call, which the user has if all conditions hold. */
export interface Candidate {
  readonly permission: Permission
  readonly conditions: readonly Condition[]
}

/** With a separator in its id, one tenant could name the aggregates of another. */
export const isTenantId = (value: unknown, separator: string): value is string =>
  typeof value === 'string' && value !== '' && !value.includes('/') && !value.includes(separator)

/** Throws INVALID_ARGUMENT if the call names a tenant whose id no aggregate can have. */
export function candidatesFor(grants: readonly ConditionalGrant[], call: UserCall): readonly Candidate[] {
  const candidates: Candidate[] = []
  for (const grant of grants) {
    const candidate = coversCall([grant.widest], call) ? toCandidate(grant, call) : null
    if (candidate !== null) candidates.push(candidate)
  }
  return candidates
}

function toCandidate({ widest, selectors, separator }: ConditionalGrant, call: UserCall): Candidate | null {
  const conditions: Condition[] = []
  let fixed: FixedParameters = widest.fixed ?? {}
  for (const placed of selectors) {
    const id = tenantOf(placed, call, separator)
    if (!isTenantId(id, separator)) return null
    checkName('the id of the tenant', id)
    conditions.push({ type: placed.selector.type, id, holds: placed.selector.holds })
    if (placed.type === 'parameter') fixed = { ...fixed, [placed.name]: id }
  }
  const { verb, patterns } = widest
  const permission =
    verb === 'query' ? { verb, patterns, fixed } : { verb, patterns: patterns.with(1, [call.about.id ?? '']) }
  return { permission, conditions }
}

function tenantOf(
  placed: PlacedSelector,
  { about: { id = '' }, parameters }: UserCall,
  separator: string,
): unknown {
  if (placed.type === 'parameter') return (parameters as Readonly<Record<string, unknown>>)[placed.name]
  return placed.type === 'id' ? id : id.slice(0, Math.max(0, id.indexOf(separator)))
}
