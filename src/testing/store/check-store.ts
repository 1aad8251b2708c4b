// Runs the requirements of `Store` on an implementation, and explains each failure.

import { randomUUID } from 'node:crypto'
import { checkOptionNames, type FieldNames } from '../../core/code/unknown-fields.ts'
import { GlynError, messageOf } from '../../core/errors.ts'
import { showValue } from '../../core/text/format.ts'
import type { Store } from '../../store/row-store.ts'
import { realTimers, withHardDeadline } from '../../time/waiting.ts'
import { type Requirement, requirements } from './requirements.ts'

/** The options of {@link checkStore}. */
export interface CheckStoreOptions {
  /** The time limit of each requirement. Defaults to 60,000. */
  readonly timeoutMs?: number
}

const optionFields: FieldNames<CheckStoreOptions> = { timeoutMs: true }

/**
 * Tests an implementation of `Store`. Each call of `open` must return a new store on the same database, as another node
 * would get it. The check touches only keys that begin with `check/`, and deletes its rows if the store works.
 *
 * Resolves with the names of the requirements if all hold. Otherwise rejects with an Error that says, for each broken
 * one, what happened and what to change. It cannot see whether a write survives a crash of the database.
 */
export async function checkStore(
  open: () => Store | Promise<Store>,
  options: CheckStoreOptions = {},
): Promise<readonly string[]> {
  if (typeof open !== 'function')
    throw new GlynError(
      'INVALID_ARGUMENT',
      `checkStore: the first argument is ${showValue(open)}; allowed: a function that returns a new store`,
    )
  checkOptionNames('checkStore', options, optionFields)
  const { timeoutMs = 60_000 } = options
  const inTime = <Result>(action: () => Promise<Result>): Promise<Result> =>
    withHardDeadline(realTimers, timeoutMs, action, {
      late: () =>
        new Error(
          `It did not finish in ${timeoutMs} ms. Look for a lock or a connection that is never released.`,
        ),
    })
  const stores = await inTime(async () => [await open(), await open()] as const)
  const failures: string[] = []
  const fail = (name: string, text: string) => failures.push(`✗ ${name}\n${text.replaceAll(/^/gm, '  ')}`)
  for (const [at, requirement] of requirements.entries()) {
    await inTime(() => check(requirement, stores)).catch(error => fail(requirement.name, messageOf(error)))
    // Without the first requirement, the others would only repeat its failure.
    if (at === 0 && failures.length > 0) break
  }
  await inTime(() => Promise.all(stores.map(store => store.close()))).catch(error =>
    fail('close resolves', messageOf(error)),
  )
  if (failures.length > 0)
    throw new Error(
      `store ${stores[0].location} does not meet the contract of Store:\n\n${failures.join('\n\n')}`,
    )
  return requirements.map(({ name }) => name)
}

/** Gives the requirement a range of keys of its own. */
async function check({ run, fix }: Requirement, stores: readonly [Store, Store]): Promise<void> {
  const prefix = `check/${randomUUID().slice(0, 8)}/`
  const written = new Set<string>()
  const within = (store: Store): Pick<Store, 'read' | 'write'> => ({
    async read({ from, to, limit }, options) {
      const rows = await store.read({ from: prefix + from, to: prefix + to, limit }, options)
      return rows.map(({ key, value }) => ({
        key: typeof key === 'string' ? key.replace(prefix, '') : key,
        value,
      }))
    },
    write(changes, options) {
      const moved = changes.map(change => ({ ...change, key: prefix + change.key }))
      for (const { key } of moved) written.add(key)
      return store.write(
        moved.sort((one, other) => (one.key < other.key ? -1 : 1)),
        options,
      )
    },
  })
  try {
    await run(within(stores[0]), within(stores[1]))
    await stores[0].write([...written].sort().map(key => ({ key, value: null })))
  } catch (cause) {
    throw new Error(`${messageOf(cause)}\nFix: ${fix}`, { cause })
  }
}
