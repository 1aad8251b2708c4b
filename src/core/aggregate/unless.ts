// Validates `unless`, which refuses a command if its group has matching events after the caller's read. This is known
// as the append condition of a dynamic consistency boundary.

import { GlynError } from '../errors.ts'
import type { Position } from '../history/position.ts'
import { parseToken } from '../history/token.ts'
import { groupOf } from '../partitions/partition-of.ts'
import { showValue } from '../text/format.ts'
import type { Unless } from './command.ts'
import { checkName } from './names.ts'

const lists = ['aggregateTypes', 'eventTypes', 'aggregateIds'] as const

/**
 * Returns `{ unless }`, or `{}` if the value is undefined. `id` is the aggregate's id, if its start names the group.
 * Throws INVALID_ARGUMENT.
 */
export function checkUnless(value: unknown, id?: string): { readonly unless?: Unless } {
  if (value === undefined) return {}
  const allowed = `an object with after and, optionally, ${lists.join(', ')}`
  if (typeof value !== 'object' || value === null || Array.isArray(value)) refuse('', value, allowed)
  const { after, ...others } = value as Readonly<Record<string, unknown>>
  if (typeof after === 'string') parseToken(after)
  else if (!isPosition(after)) refuse('.after', after, 'a position token, or the position of a read')
  for (const [name, list] of Object.entries(others)) {
    if (!(lists as readonly string[]).includes(name)) refuse(`.${name}`, list, allowed)
    if (list === undefined) continue
    if (!Array.isArray(list) || list.length === 0) refuse(`.${name}`, list, 'a list of at least one name')
    for (const one of list) checkName(`unless.${name}`, one)
  }
  if (id !== undefined) {
    const group = groupOf(id)
    const { aggregateIds = [] } = others as Partial<Unless>
    const foreignId = aggregateIds.find(other => groupOf(other) !== group)
    if (foreignId !== undefined)
      refuse(
        '.aggregateIds',
        foreignId,
        `ids of the same group: ${group}, and those that begin with ${group}/`,
      )
  }
  return { unless: value as Unless }
}

/** Returns the index of `after` in this partition. Throws INVALID_ARGUMENT if it refers only to other partitions. */
export function indexAfter({ after }: Unless, partition: number): number {
  const index =
    typeof after === 'string'
      ? parseToken(after).get(partition)
      : after.partition === partition
        ? after.index
        : undefined
  return index ?? refuse('.after', after, `a position in partition ${partition}, which holds the group`)
}

const isPosition = (value: unknown): value is Position => {
  const { partition, index } = (value ?? {}) as Partial<Position>
  return [partition, index].every(one => Number.isSafeInteger(one) && Number(one) >= 0)
}

function refuse(field: string, found: unknown, allowed: string): never {
  const shown = showValue(found)
  throw new GlynError('INVALID_ARGUMENT', `unless${field} is ${shown}; allowed: ${allowed}`)
}
