// Notices code that mutates a class instance which the node could not copy for it. The change then bypasses the events, and
// may reach other aggregates. It is reported and not refused, because it may be a harmless cache.
import { hasPrivateMembers } from './empty-state-guard.ts'
import { copySmall } from './own-state.ts'

/** After this many calls, only a sample is checked. The interval is prime, so that it does not follow a pattern of commands. */
const firstCalls = 1000
const sampleInterval = 211
const describedValuesMax = 1000

export class MutationWatch {
  /** The first command or event type whose code has changed the original state. */
  found: string | undefined
  #calls = 0

  /** Runs code that must leave `state` as it is. */
  run(state: unknown, name: string, code: () => unknown): unknown {
    this.#calls += 1
    const isDue = this.#calls <= firstCalls || this.#calls % sampleInterval === 0
    if (!isDue || this.found !== undefined) return code()
    const before = describeState(state)
    try {
      return code()
    } finally {
      if (before !== undefined && describeState(state) !== before) this.found = name
    }
  }
}

/** Returns a string that changes with the visible content of a state, or undefined if the state is large or unreadable. */
export function describeState(state: unknown): string | undefined {
  let values = 0
  try {
    return JSON.stringify(copySmall(state)?.copy, (_, value: unknown) =>
      values++ < describedValuesMax ? contentOf(value) : undefined,
    )
  } catch {
    // A cycle, or a `toJSON` or getter that throws, does not keep the code from working.
    return undefined
  }
}

function contentOf(value: unknown): unknown {
  if (typeof value === 'bigint') return String(value)
  if (value instanceof Map || value instanceof Set) return [...value]
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
  const prototype: object | null = Object.getPrototypeOf(value)
  if (!hasPrivateMembers(prototype)) return value
  const members = Object.values(Object.getOwnPropertyDescriptors(prototype))
  return [members.flatMap(({ get }) => (get === undefined ? [] : [get.call(value)])), { ...value }]
}
