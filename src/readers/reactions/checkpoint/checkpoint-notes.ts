// Stores the checkpoints of a partition's handlers outside the log, which would keep every update permanently. Each
// voter keeps only the leader's latest note, and a learner gets a copy before it gets a vote. A new leader also asks the
// other voters, because releases up to 0.10.0 made no such copy. An engine with a place for notes keeps them itself.

import type { MemberCalls, MemberMethod } from '../../../cluster/member-calls.ts'
import { hasCode } from '../../../core/errors.ts'
import { peerIdOf, type ReplicaId } from '../../../core/partitions/replica-id.ts'
import type { LogReader } from '../../../raft/raft.ts'
import type { LeaderNotes, PartitionEngine } from '../../../replication/partition-engine.ts'
import { readWithFetch } from '../../../store/read-with-fetch.ts'
import type { LocalStore } from '../../../store/store.ts'
import type { PositionStore } from '../reaction.ts'
import type { CheckpointPositions } from './checkpoint-keys.ts'

/** Handlers wait for this request at the start of a leadership. */
const askTimeoutMs = 1000
/** How often a connected but silent voter is asked while no other voter has a note. */
const asksMax = 3

interface Note {
  /** The writing leader's term. Together with `number`, it prevents a delayed note from replacing a newer one. */
  readonly term: number
  readonly number: number
  /** The last processed index of each reaction. */
  readonly positions: CheckpointPositions
  /** The last entry that the note covers, and its hash. The note is invalid in any other history. */
  readonly index: number
  readonly hash: string
}

/** A learner that is about to vote. Until it misses a note, it gets every note like a voter. */
interface NextVoter {
  readonly id: ReplicaId
  /** The term of the leader that sends the notes. */
  readonly term: number
  hasNote: boolean
}

export interface CheckpointNotes extends PositionStore {
  /**
   * Called by the leader just before it promotes a learner. Returns true if the learner has the latest note. Otherwise
   * it sends the note, and the caller asks again later.
   */
  mayPromote(partition: number, learner: ReplicaId): boolean
}

const settingOf = (partition: number): string => `places/${partition}`

export function createCheckpointNotes(init: {
  readonly members: MemberCalls
  readonly store: Pick<LocalStore, 'settings' | 'write' | 'log' | 'fetch'>
  readonly engine: Pick<PartitionEngine, 'status'>
  readonly isConnected: (peerId: string) => boolean
}): CheckpointNotes {
  const { members, store, engine } = init
  const { self } = members
  let number = 0
  /** The newest note that was accepted for each partition. Asking the store instead would read all partitions' notes. */
  const accepted = new Map<number, Note>()
  const nextVoters = new Map<number, NextVoter>()

  const noteOf = (partition: number): Note | undefined => {
    const text = store.settings().get(settingOf(partition))
    return text === undefined ? undefined : (JSON.parse(text) as Note)
  }

  async function saveLocally(partition: number, note: Note): Promise<boolean> {
    // Reject a deposed leader's note: its successor may have read the notes already, so this one would be lost.
    if ((engine.status(partition)?.term ?? 0) > note.term) return false
    const known = accepted.get(partition) ?? noteOf(partition)
    const isLate =
      known !== undefined &&
      (known.term > note.term || (known.term === note.term && known.number > note.number))
    if (isLate) return false
    accepted.set(partition, note)
    const settings = { [settingOf(partition)]: JSON.stringify(note) }
    await store.write({ partitions: [], snapshots: [], settings })
    return true
  }

  const keepNote = members.method<{ readonly partition: number; readonly note: Note }, boolean>(
    'reactions.keep',
    'open-in-outage',
    ({ partition, note }) => saveLocally(partition, note),
  )
  const keptNote = members.method<{ readonly partition: number }, Note | null>(
    'reactions.kept',
    'open-in-outage',
    ({ partition }) => noteOf(partition) ?? null,
  )

  const votersOf = (partition: number): readonly string[] =>
    engine.status(partition)?.configuration.voters.map(peerIdOf) ?? []

  /** Returns null if the peer is disconnected or its release does not support notes. */
  async function ask<Request, Answer>(
    peerId: string,
    method: MemberMethod<Request, Answer>,
    request: Request,
  ): Promise<Answer | null | 'silent'> {
    if (!init.isConnected(peerId)) return null
    try {
      return await method.on(peerId, request, { timeoutMs: askTimeoutMs })
    } catch (error) {
      return hasCode(error, 'INVALID_ARGUMENT') ? null : 'silent'
    }
  }

  /** Collects the notes of the other voters. It retries, because a slow voter may have the only note. */
  async function askOthers(partition: number, signal: AbortSignal | undefined): Promise<readonly Note[]> {
    const others = votersOf(partition).filter(peerId => peerId !== self)
    for (let asks = 1; ; asks += 1) {
      const answers = await Promise.all(others.map(peerId => ask(peerId, keptNote, { partition })))
      // The node may have stopped, and closed its store.
      signal?.throwIfAborted()
      const notes = answers.filter(answer => answer !== null && answer !== 'silent')
      const isKnown = notes.length > 0 || noteOf(partition) !== undefined || !answers.includes('silent')
      if (isKnown || asks === asksMax) return notes
    }
  }

  /** Returns whether the learner has stored the note. If it is unreachable, its promotion starts over. */
  async function sendToNextVoter(partition: number, next: NextVoter, note: Note): Promise<boolean> {
    const peerId = peerIdOf(next.id)
    const answer = init.isConnected(peerId) ? await ask(peerId, keepNote, { partition, note }) : 'silent'
    // Any answer will do. A learner that refuses has a later note, a later leader, or a release without notes.
    if (answer !== 'silent') next.hasNote = true
    else if (nextVoters.get(partition) === next) nextVoters.delete(partition)
    return answer === true
  }

  function nextVoterOf(partition: number): NextVoter | undefined {
    const next = nextVoters.get(partition)
    if (next === undefined) return undefined
    const status = engine.status(partition)
    if (status?.term === next.term && status.configuration.learners.includes(next.id)) return next
    nextVoters.delete(partition)
    return undefined
  }

  return {
    mayPromote(partition, id) {
      const known = nextVoterOf(partition)
      if (known?.id === id) return known.hasNote
      const last = accepted.get(partition) ?? noteOf(partition)
      const term = engine.status(partition)?.term
      if (last === undefined || term === undefined) return true
      const next = { id, term, hasNote: false }
      nextVoters.set(partition, next)
      number += 1
      void sendToNextVoter(partition, next, { ...last, term, number })
      return false
    },
    async keep(partition, positions) {
      const { term, commitIndex = 0 } = engine.status(partition) ?? {}
      const indexes = Object.values(positions)
      // An empty note must be stored too, to replace the previous one.
      let index = indexes.length === 0 ? commitIndex : Math.max(...indexes)
      const log = store.log(partition)
      const hashAt = async (): Promise<Uint8Array | undefined> =>
        await readWithFetch(store, () => log.hash(index))
      let hash = await hashAt()
      // In a run of removed entries, only the last one has a hash.
      while (hash === undefined && index < commitIndex && isRemovedIn(log, index)) {
        index += 1
        hash = await hashAt()
      }
      if (hash === undefined || term === undefined) return false
      number += 1
      const note: Note = { term, number, positions, index, hash: toText(hash) }
      const kept = votersOf(partition).map(peerId =>
        peerId === self ? saveLocally(partition, note) : ask(peerId, keepNote, { partition, note }),
      )
      const next = nextVoterOf(partition)
      if (next !== undefined) kept.push(sendToNextVoter(partition, next, note))
      return (await Promise.all(kept)).every(isKept => isKept === true)
    },
    async kept(partition, signal) {
      const notes = await askOthers(partition, signal)
      const positions: Record<string, number> = {}
      for (const note of [noteOf(partition), ...notes]) {
        if (note === undefined) continue
        const hash = await readWithFetch(store, () => store.log(partition).hash(note.index))
        // A removed entry may have lost its hash. It is still the same entry, because committed entries never change.
        const isSame =
          hash === undefined ? isRemovedIn(store.log(partition), note.index) : toText(hash) === note.hash
        if (!isSame) continue
        for (const [reaction, position] of Object.entries(note.positions))
          positions[reaction] = Math.max(position, positions[reaction] ?? 0)
      }
      return positions
    },
  }
}

/** The engine keeps the note together with the log, so the note needs no term and no hash. */
export const storeInNotes = (notes: LeaderNotes): PositionStore => ({
  keep: (partition, positions) => notes.save(partition, JSON.stringify(positions)),
  kept: async partition => JSON.parse((await notes.read(partition)) ?? '{}') as CheckpointPositions,
})

/** Whether the log holds this entry only as a removed one. */
const isRemovedIn = (log: LogReader, index: number): boolean =>
  log.entries(index, index, 1)[0]?.kind === 'removed'

const toText = (hash: Uint8Array): string => Buffer.from(hash).toString('base64url')
