// The calls with which members exchange keys: both the serving side and the calling side.
import type { KeyStore, KnownKeys } from '../../store/key-store.ts'
import { pageMax } from './key-pages.ts'
import { formatKnownKeys, parseKnownKeys } from './known-keys-codec.ts'
import { type MemberMethodNeeds, serveToMembers } from './member-methods.ts'

export const requestTimeoutMs = 5000

export interface KeyCalls {
  /** Returns the member's fingerprint of each bucket. */
  fingerprints(peerId: string): Promise<readonly number[]>
  /** Returns a page of one of the member's buckets. */
  bucket(peerId: string, bucket: number, after: string): Promise<KnownKeys>
  /** Returns the key with this id, or no key if the member lacks it. */
  get(peerId: string, key: string): Promise<KnownKeys>
  /** Stores keys and erasures on the member. Returns the subjects of those keys that the member knows to be erased. */
  put(peerId: string, known: KnownKeys): Promise<readonly string[]>
}

export function serveKeyCalls(
  needs: MemberMethodNeeds & { readonly store: KeyStore },
  join: (known: KnownKeys) => Promise<void>,
): KeyCalls {
  const { store } = needs
  const compare = serveToMembers(needs, 'keys.compare', 'closed-in-outage', (_input: object) => ({
    fingerprints: store.fingerprints(),
  }))
  const readBucket = serveToMembers(
    needs,
    'keys.bucket',
    'closed-in-outage',
    ({ bucket, after }: { readonly bucket: number; readonly after: string }) =>
      formatKnownKeys(store.bucket(bucket, { after: String(after), limit: pageMax })),
  )
  const get = serveToMembers(needs, 'keys.get', 'closed-in-outage', ({ key }: { readonly key: string }) => {
    const found = store.find(String(key))
    return formatKnownKeys({ keys: found === undefined ? [] : [found], forgotten: [] })
  })
  const put = serveToMembers(needs, 'keys.put', 'closed-in-outage', async (input: unknown) => {
    const known = parseKnownKeys(input)
    await join(known)
    const subjects = new Set(known.keys.map(({ subject }) => subject))
    return { forgotten: [...subjects].filter(subject => store.isForgotten(subject)) }
  })

  const options = { timeoutMs: requestTimeoutMs }
  return {
    fingerprints: async peerId => (await compare.on(peerId, {}, options)).fingerprints,
    bucket: async (peerId, bucket, after) =>
      parseKnownKeys(await readBucket.on(peerId, { bucket, after }, { ...options, isTransfer: true })),
    get: async (peerId, key) => parseKnownKeys(await get.on(peerId, { key }, options)),
    put: async (peerId, known) => (await put.on(peerId, formatKnownKeys(known), options)).forgotten,
  }
}
