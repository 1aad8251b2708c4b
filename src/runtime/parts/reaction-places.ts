// How far the handlers of a partition are, kept beside its log, which would keep every word of it for ever: each voter has the last note
// of the leader, in place of the one before. A leader that begins asks the other voters, too: one that has just become a voter
// has no note.

import { hasCode } from '../../core/errors.ts'
import { decodeJson, encodeJson } from '../../core/json.ts'
import { peerIdOf } from '../../core/replica-id.ts'
import type { Rpc } from '../../mesh/rpc.ts'
import type { RaftEngine } from '../../partition/raft-engine.ts'
import type { LogReader } from '../../raft/raft.ts'
import type { ReactionPlaces } from '../../reaction/reaction.ts'
import { readElsewhere } from '../../store/read-elsewhere.ts'
import type { LocalStore } from '../../store/store.ts'

const keepMethod = 'reactions.keep'
const keptMethod = 'reactions.kept'
/** Handlers wait for it when a leadership begins. */
const askTimeoutMs = 1000
/** So often a voter is asked that is in contact and does not answer, while nobody else has a note. */
const asksMax = 3

interface Note {
  /** Of the leader that wrote it, with its number among those of that leader: a late one replaces no newer one. */
  readonly term: number
  readonly number: number
  /** Index by reaction: everything through it is done. */
  readonly positions: Readonly<Record<string, number>>
  /** The last entry that the note is about, and its hash: it counts in no other history. */
  readonly index: number
  readonly hash: string
}

const settingOf = (partition: number): string => `places/${partition}`

export function createReactionPlaces(init: {
  readonly self: string
  readonly rpc: Rpc
  readonly store: Pick<LocalStore, 'settings' | 'write' | 'log' | 'fetch'>
  readonly engine: Pick<RaftEngine, 'status'>
  /** Throws unless it is one. */
  readonly checkMember: (peerId: string) => void
  readonly isConnected: (peerId: string) => boolean
}): ReactionPlaces {
  const { self, rpc, store, engine } = init
  let number = 0

  const noteOf = (partition: number): Note | undefined => {
    const text = store.settings().get(settingOf(partition))
    return text === undefined ? undefined : (JSON.parse(text) as Note)
  }

  async function keepHere(partition: number, note: Note): Promise<boolean> {
    // Whoever leads next may have read the notes already: what its predecessor still says would be lost, and must not count.
    if ((engine.status(partition)?.term ?? 0) > note.term) return false
    const known = noteOf(partition)
    const isLate =
      known !== undefined &&
      (known.term > note.term || (known.term === note.term && known.number > note.number))
    if (isLate) return false
    const settings = { [settingOf(partition)]: JSON.stringify(note) }
    await store.write({ partitions: [], snapshots: [], settings })
    return true
  }

  rpc.serve(keepMethod, async (from, body) => {
    init.checkMember(from)
    const { partition, note } = decodeJson<{ readonly partition: number; readonly note: Note }>(body)
    return encodeJson(await keepHere(partition, note))
  })
  rpc.serve(keptMethod, (from, body) => {
    init.checkMember(from)
    return encodeJson(noteOf(decodeJson<{ readonly partition: number }>(body).partition) ?? null)
  })

  const votersOf = (partition: number): readonly string[] =>
    engine.status(partition)?.configuration.voters.map(peerIdOf) ?? []

  /** Null where nobody can be asked, or with an earlier release, which knows of no notes. */
  async function ask<Answer>(
    peerId: string,
    method: string,
    question: object,
  ): Promise<Answer | null | 'silent'> {
    if (!init.isConnected(peerId)) return null
    try {
      return decodeJson<Answer>(
        await rpc.request(peerId, method, encodeJson(question), { timeoutMs: askTimeoutMs }),
      )
    } catch (error) {
      return hasCode(error, 'INVALID_ARGUMENT') ? null : 'silent'
    }
  }

  /** The notes of other voters. One that does not answer at once may have the only one. */
  async function askOthers(partition: number): Promise<readonly Note[]> {
    const others = votersOf(partition).filter(peerId => peerId !== self)
    for (let asks = 1; ; asks += 1) {
      const answers = await Promise.all(others.map(peerId => ask<Note>(peerId, keptMethod, { partition })))
      const notes = answers.filter(answer => answer !== null && answer !== 'silent')
      const isKnown = notes.length > 0 || noteOf(partition) !== undefined || !answers.includes('silent')
      if (isKnown || asks === asksMax) return notes
    }
  }

  return {
    async keep(partition, positions) {
      const { term, commitIndex = 0 } = engine.status(partition) ?? {}
      const indexes = Object.values(positions)
      // That there is none any more has to be kept, too, in place of what was there before.
      let index = indexes.length === 0 ? commitIndex : Math.max(...indexes)
      const log = store.log(partition)
      const hashAt = async (): Promise<Uint8Array | undefined> =>
        await readElsewhere(store, () => log.hash(index))
      let hash = await hashAt()
      // Within a run of removed entries: its last one has one.
      while (hash === undefined && index < commitIndex && isRemovedIn(log, index)) {
        index += 1
        hash = await hashAt()
      }
      if (hash === undefined || term === undefined) return false
      number += 1
      const note: Note = { term, number, positions, index, hash: toText(hash) }
      const kept = votersOf(partition).map(peerId =>
        peerId === self ? keepHere(partition, note) : ask<boolean>(peerId, keepMethod, { partition, note }),
      )
      return (await Promise.all(kept)).every(isKept => isKept === true)
    },
    async kept(partition) {
      const notes = await askOthers(partition)
      const positions: Record<string, number> = {}
      for (const note of [noteOf(partition), ...notes]) {
        if (note === undefined) continue
        const hash = await readElsewhere(store, () => store.log(partition).hash(note.index))
        // Of an entry whose events were removed since, nobody may know it any more. It is the same: what is committed stays.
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

/** Where the log has that entry, and not its hash. */
const isRemovedIn = (log: LogReader, index: number): boolean =>
  log.entries(index, index, 1)[0]?.kind === 'removed'

const toText = (hash: Uint8Array): string => Buffer.from(hash).toString('base64url')
