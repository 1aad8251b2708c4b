// Extends the code id of an aggregate, which identifies its snapshots, to cover linked code: rules in a package of the
// same repository, or behind `imports` in package.json.
import type { LocalStore } from '../store/store.ts'
import type { LoadedAggregates } from './loaded-aggregates.ts'

const linkedSetting = 'linkedCode'

/**
 * Updates the ids in `bindings`, so that a snapshot made with other linked code is not used.
 *
 * Earlier releases left linked code out of the id. Their snapshots stay valid for the code that is present when a type
 * is first seen. That code is recorded, and only different code gets a new id. If `hasOlder` is false, existing
 * snapshots may come from any code. A read-only store records nothing.
 */
export async function nameLinkedCode(
  { bindings, linked }: Pick<LoadedAggregates, 'bindings' | 'linked'>,
  store: Pick<LocalStore, 'settings'> & Partial<Pick<LocalStore, 'write'>>,
  { hasOlder = true }: { readonly hasOlder?: boolean } = {},
): Promise<void> {
  const known = JSON.parse(store.settings().get(linkedSetting) ?? '{}') as Readonly<Record<string, string>>
  const first = new Map(Object.entries(known))
  for (const [type, { contentHash, linkedHash }] of linked) {
    const binding = bindings.get(type)
    const code = `${contentHash} ${linkedHash}`
    if (!first.has(type)) first.set(type, hasOlder ? code : '')
    if (binding !== undefined && first.get(type) !== code)
      bindings.set(type, { ...binding, definitionId: `file:${contentHash}+${linkedHash}` })
  }
  if (first.size === Object.keys(known).length) return
  const settings = { [linkedSetting]: JSON.stringify(Object.fromEntries(first)) }
  await store.write?.({ partitions: [], snapshots: [], settings })
}
