// Writes a long history directly to the store, in the form in which a leader writes it. That is much faster than commands.

import { join } from 'node:path'
import { createCommandId } from '../src/api/commands/command-id.ts'
import type { AggregateKey } from '../src/core/aggregate/command.ts'
import type { RecordedEvent } from '../src/core/events/record.ts'
import { partitionOf } from '../src/core/partitions/partition-of.ts'
import type { Entry } from '../src/raft/entry.ts'
import { hashEntry } from '../src/store/hash-entry.ts'
import { encodeRecord } from '../src/store/record-codec.ts'
import { openSqliteStore } from '../src/store/sqlite/sqlite-store.ts'
import type { LocalStore, PartitionWrite, RecoveredPartition } from '../src/store/store.ts'
import { partitions, startLibraryNode } from './nodes.ts'
import { accountId } from './settings.ts'

/** The limits of one write. */
const batchEvents = 10_000
const batchBytes = 8_000_000

interface End {
  readonly term: number
  readonly vote: RecoveredPartition['hardState']['vote']
  lastIndex: number
  lastHash: Uint8Array
}

/** An event that is stored as the only event of its command. */
export interface FilledEvent {
  readonly partition: number
  readonly aggregate: AggregateKey
  readonly sequence: number
  readonly event: RecordedEvent
}

/** Creates the data directory `library-node` in the folder, with `events` deposits to the accounts in turn. */
export async function fillNode(
  folder: string,
  { events, accounts }: { readonly events: number; readonly accounts: number },
): Promise<void> {
  await (await startLibraryNode(folder, () => {})).close()
  const store = await openSqliteStore({ path: join(folder, 'library-node', 'glyn.db') })
  const homes = Array.from({ length: accounts }, (_, account) => {
    const aggregate = { type: 'bank_account', id: accountId(account) }
    return { aggregate, partition: partitionOf(aggregate, partitions) }
  })
  function* deposits(): Generator<FilledEvent> {
    for (let sequence = 1; ; sequence += 1) {
      const data = `{"amount":1,"balance":${sequence}}`
      for (const [account, home] of homes.entries()) {
        if ((sequence - 1) * accounts + account >= events) return
        yield { ...home, sequence, event: { type: 'CustomerDepositedCash', version: 1, data } }
      }
    }
  }
  await appendEvents(store, deposits())
  await store.close()
}

export async function appendEvents(store: LocalStore, events: Iterable<FilledEvent>): Promise<void> {
  const ends = new Map<number, End>()
  for (const { partition, hardState, lastIndex } of store.recover()) {
    const lastHash = store.log(partition).hash(lastIndex)
    if (lastHash === undefined) throw new Error(`partition ${partition} has no entry ${lastIndex}`)
    ends.set(partition, { term: hardState.term, vote: hardState.vote, lastIndex, lastHash })
  }
  let entries = new Map<number, Entry[]>()
  let count = 0
  let bytes = 0
  const write = async (): Promise<void> => {
    const partitions = [...entries].map(([partition, appended]): PartitionWrite => {
      const { term = 0, vote = null, lastIndex = 0 } = ends.get(partition) ?? {}
      return {
        partition,
        hardState: { term, vote, commit: lastIndex },
        truncateFrom: null,
        entries: appended,
      }
    })
    await store.write({ partitions, snapshots: [], settings: {} })
    entries = new Map()
    count = 0
    bytes = 0
  }
  let timeMs = 1_700_000_000_000
  for (const { partition, aggregate, sequence, event } of events) {
    const end = ends.get(partition)
    if (end === undefined) throw new Error(`the node has no partition ${partition}`)
    const payload = encodeRecord({
      aggregate,
      commandId: createCommandId(),
      firstSequence: sequence,
      timeMs,
      stamp: 1000 * timeMs,
      metadata: '{}',
      events: [event],
    })
    timeMs += 1
    const draft = { index: end.lastIndex + 1, term: end.term, kind: 'command', payload } as const
    const entry: Entry = { ...draft, hash: hashEntry(end.lastHash, draft) }
    end.lastIndex = entry.index
    end.lastHash = entry.hash
    const appended = entries.get(partition)
    if (appended === undefined) entries.set(partition, [entry])
    else appended.push(entry)
    count += 1
    bytes += payload.length
    if (count >= batchEvents || bytes >= batchBytes) await write()
  }
  if (count > 0) await write()
}
