// Finds the aggregates of a subject through the index of its keys, so the time does not depend on the history.

import type { FoundSubject } from '../../api/history/erasure-reports.ts'
import type { KeyStore } from '../../store/key-store.ts'
import { isLink } from './derived-subjects.ts'

export function findSubject(store: KeyStore, reference: string): FoundSubject {
  if (store.isForgotten(reference)) return { isForgotten: true, aggregates: [] }
  const found = new Map<string, { readonly type: string; readonly id: string; readonly keys: string[] }>()
  for (const { id, aggregate } of store.keysOf(reference).filter(key => !isLink(key))) {
    const name = `${aggregate.type}\0${aggregate.id}`
    const entry = found.get(name) ?? { type: aggregate.type, id: aggregate.id, keys: [] }
    found.set(name, entry)
    entry.keys.push(id)
  }
  return {
    isForgotten: false,
    aggregates: [...found].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, one]) => one),
  }
}
