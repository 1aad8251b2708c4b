// The conformance suite for shared stores runs every claim (a requirement with its check) and explains each failure.

import type { FieldNames } from '../../core/code/unknown-fields.ts'
import { messageOf } from '../../core/errors.ts'
import type { SharedStore } from '../../store/shared-store.ts'
import { warnOfArgument } from '../test-warnings.ts'
import { appendClaims } from './append-claims.ts'
import { BrokenClaim, binding, inShort, type SharedStoreClaim } from './claim.ts'
import { concurrencyClaims } from './concurrency-claims.ts'
import { lifeClaims } from './life-claims.ts'
import { readClaims } from './read-claims.ts'
import { textClaims } from './text-claims.ts'
import { transactionClaims } from './transaction-claims.ts'

/** The store implementation under test. */
export interface SharedStoreSubject {
  /**
   * Creates an unopened store for the named data set, such as a schema, a file or a Map entry. The same name must
   * always reach the same data, as it would from another node, and a new name must be empty. A name has at most 40
   * lower-case letters, digits and underscores.
   */
  readonly create: (name: string) => SharedStore | Promise<SharedStore>
  /** Removes the named data set after its stores are closed. */
  readonly remove?: (name: string) => void | Promise<void>
  /** The timeout of one claim. Defaults to 60,000. */
  readonly timeoutMs?: number
}

/**
 * All claims (conformance checks), for a test runner that runs and reports them individually with {@link checkClaim}.
 */
export const sharedStoreClaims: readonly SharedStoreClaim[] = [
  ...lifeClaims,
  ...appendClaims,
  ...transactionClaims,
  ...concurrencyClaims,
  ...readClaims,
  ...textClaims,
]

/**
 * Runs all claims in sequence, each on its own data set. Resolves with their names if all hold. Otherwise rejects with
 * an Error that lists, for each failed claim, the operation, the expected and actual results, and a suggested fix.
 */
export async function checkSharedStore(subject: SharedStoreSubject): Promise<readonly string[]> {
  const broken: string[] = []
  for (const claim of sharedStoreClaims) {
    try {
      await checkClaim(claim, subject)
    } catch (error) {
      broken.push(messageOf(error))
    }
  }
  if (broken.length === 0) return sharedStoreClaims.map(claim => claim.name)
  throw new Error(
    `${broken.length} of ${sharedStoreClaims.length} claims do not hold:\n\n${broken.join('\n\n')}`,
  )
}

const subjectFields: FieldNames<SharedStoreSubject> = { create: true, remove: true, timeoutMs: true }

let dataSetCount = 0

/** Runs one claim. Rejects with an Error whose message names the claim and describes the failure. */
export async function checkClaim(claim: SharedStoreClaim, subject: SharedStoreSubject): Promise<void> {
  warnOfArgument('checkSharedStore', subject, subjectFields)
  dataSetCount += 1
  const name = `kit_${Date.now().toString(36)}_${process.pid}_${dataSetCount}`
  const stores: SharedStore[] = []
  const unopened = async (): Promise<SharedStore> => {
    const store = await subject.create(name)
    stores.push(store)
    return store
  }
  const open = async (): Promise<SharedStore> => {
    const store = await unopened()
    await store.open(binding)
    return store
  }
  try {
    await inTime(subject.timeoutMs ?? 60_000, claim.check({ open, unopened }))
    await inTime(subject.timeoutMs ?? 60_000, closeAll(stores))
  } catch (error) {
    await inTime(5000, closeAll(stores)).catch(() => {
      // The claim has already failed, and an error from closing its stores would hide the reason.
    })
    throw new Error(`✗ ${claim.name}\n${indented(error)}`, { cause: error })
  } finally {
    await subject.remove?.(name)
  }
}

async function closeAll(stores: readonly SharedStore[]): Promise<void> {
  await Promise.all(stores.map(store => store.close()))
}

function indented(error: unknown): string {
  const text =
    error instanceof BrokenClaim
      ? error.message
      : `actual:   the error ${inShort(error)}${error instanceof Error ? `\n${error.stack}` : ''}\nfix:      no call of this claim may fail; find the source of the error`
  return text.replaceAll(/^/gm, '  ')
}

async function inTime<T>(timeoutMs: number, work: Promise<T>): Promise<T> {
  const { promise, reject } = Promise.withResolvers<never>()
  const timer = setTimeout(() => {
    reject(
      new BrokenClaim({
        did: 'every call of this claim',
        expected: `completion within ${timeoutMs} ms`,
        came: 'a call that did not complete',
        advice: 'look for a promise that never settles, and for calls that wait for each other',
      }),
    )
  }, timeoutMs)
  try {
    return await Promise.race([work, promise])
  } finally {
    clearTimeout(timer)
  }
}
