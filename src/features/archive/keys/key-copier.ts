// Runs the key copy (`--keys-to`) on the node that writes the archive. It has its own loop, so a slow key location never delays the archive.
import type { ArchiveState, KeyCopyState } from '../../../api/history/archive-status.ts'
import type { Clock } from '../../../core/clock.ts'
import { GlynError, messageOf } from '../../../core/errors.ts'
import { counted } from '../../../core/text/counted.ts'
import type { SubjectKey } from '../../../store/key-store.ts'
import { createOneAtATime, repeat, sharingNext } from '../../../time/waiting.ts'
import { oneCallAtATime } from '../locations/one-call-at-a-time.ts'
import { KeyCopyWriter, type KeyCopyWriterInit } from './key-copy-writer.ts'
import { listKeyCopies } from './read-key-copy.ts'

const callMsMax = 60_000
/** The copier follows each round of the archive within this part of the interval. */
const pollsPerInterval = 20

export interface KeyCopierInit extends KeyCopyWriterInit {
  readonly intervalMs: number
  readonly isWriter: () => boolean
  /** The state of the archive, regardless of keys. */
  readonly archive: () => Pick<ArchiveState, 'completeUntil'>
  /** Resolves when this node has the key of every event that was committed before the call. Rejects with the reason otherwise. */
  readonly gatherKeys: (signal: AbortSignal) => Promise<void>
  readonly onNewKeys: (listener: (keys: readonly SubjectKey[]) => void) => void
  /** True while this node waits for the copy's erasures after a recovery. */
  readonly awaitsErasures: () => boolean
}

export interface KeyCopier {
  state(): KeyCopyState
  /** The archive's `completeUntil`, limited to the events whose keys are in the copy. */
  completeUntil(): string | null
  /** Resolves when the copy has the key of every event that was committed before the call. Rejects with UNAVAILABLE and the reason. */
  sync(): Promise<void>
  /** Copies the keys that this node has, without asking other members. Returns why destroyed keys may remain, or null. Rejects as `sync`. */
  copyLocalKeys(): Promise<string | null>
  /** The ids of other clusters that have keys in the same location, such as the one that this cluster was restored from. */
  otherClusters(): Promise<readonly string[]>
}

/** The state of one period as the writer. */
interface Term {
  readonly writer: KeyCopyWriter
  completeUntil: string | null
  copiedAtMs: number | null
  gatherProblem: string | null
  writeProblem: string | null
  cleanupProblem: string | null
}

/** Runs until `signal` is aborted. */
export function startKeyCopier(init: KeyCopierInit): KeyCopier {
  const { clock, log, signal, keys } = init
  const store = oneCallAtATime(init.store, { clock, msMax: callMsMax })
  const queue = createOneAtATime()
  let term: Term | undefined
  let mustList = false
  init.onNewKeys(fresh => term?.writer.noteNewKeys(fresh))

  function currentTerm(): Term {
    term ??= {
      writer: new KeyCopyWriter({ ...init, store }),
      completeUntil: null,
      copiedAtMs: null,
      gatherProblem: null,
      writeProblem: null,
      cleanupProblem: null,
    }
    return term
  }

  function report(
    own: Term,
    field: 'gatherProblem' | 'writeProblem' | 'cleanupProblem',
    text: string | null,
  ): void {
    const isNew = own[field] === null && text !== null
    if (isNew && !signal.aborted) log.warn({ location: store.location }, `key copy: ${text}`)
    own[field] = text
  }

  const notCopied = (why: string): GlynError =>
    new GlynError('UNAVAILABLE', `the keys could not be copied to ${store.location}: ${why}`)

  const update = sharingNext(async (): Promise<string | null> => {
    signal.throwIfAborted()
    if (keys.isEmpty()) return null
    // If the location is empty because it is not mounted, a new copy there would pass for one without erasures.
    if (init.awaitsErasures()) throw notCopied('its erasures have not been applied since the recovery')
    const own = currentTerm()
    const options = { mustList }
    mustList = false
    try {
      report(own, 'cleanupProblem', await queue.run(() => own.writer.update(options)))
      report(own, 'writeProblem', null)
      return own.cleanupProblem
    } catch (error) {
      report(own, 'writeProblem', messageOf(error))
      throw notCopied(messageOf(error))
    }
  })

  async function round(): Promise<void> {
    const own = currentTerm()
    // Sampled first: the keys of all events that are archived by now exist on the members.
    const { completeUntil } = init.archive()
    const startedAtMs = clock.wallTime()
    const gatherProblem = await init.gatherKeys(signal).then(() => null, messageOf)
    report(own, 'gatherProblem', gatherProblem)
    await update()
    const lack = gatherProblem ?? conflictOf(own)
    if (lack !== null) throw notCopied(lack)
    if (startedAtMs < (own.copiedAtMs ?? 0)) return
    own.copiedAtMs = startedAtMs
    own.completeUntil = completeUntil
  }

  const stop = followArchive(init, {
    round,
    resign() {
      term = undefined
    },
  })
  signal.addEventListener('abort', stop, { once: true })

  return {
    state() {
      const copiedAtMs = term?.copiedAtMs ?? null
      return {
        location: store.location,
        problem: store.waitsFor() ?? term?.writeProblem ?? term?.gatherProblem ?? conflictOf(term),
        copiedAt: copiedAtMs === null ? null : new Date(copiedAtMs).toISOString(),
        cleanupProblem: term?.cleanupProblem ?? null,
      }
    },
    completeUntil() {
      const archived = init.archive().completeUntil
      if (archived === null || term === undefined || term.completeUntil === null || term.writer.hasLoss)
        return null
      return new Date(Math.min(Date.parse(archived), Date.parse(term.completeUntil))).toISOString()
    },
    async sync() {
      mustList = true
      await round()
    },
    async copyLocalKeys() {
      mustList = true
      return await update()
    },
    async otherClusters() {
      const copies = await queue
        .run(() => listKeyCopies(store, signal))
        .catch((error: unknown) => {
          throw new GlynError('UNAVAILABLE', `${store.location} cannot be listed: ${messageOf(error)}`, {
            cause: error,
          })
        })
      return copies.map(({ cluster }) => cluster).filter(cluster => cluster !== init.cluster)
    },
  }
}

/**
 * Starts a round whenever the archive has advanced, and at least once per interval. Returns a function that stops it.
 */
function followArchive(
  init: Pick<KeyCopierInit, 'intervalMs' | 'isWriter' | 'archive'> & { readonly clock: Clock },
  { round, resign }: { readonly round: () => Promise<void>; readonly resign: () => void },
): () => void {
  const { clock, intervalMs } = init
  let last = { completeUntil: null as string | null, atMs: Number.NEGATIVE_INFINITY }
  return repeat(clock, intervalMs / pollsPerInterval, async () => {
    if (!init.isWriter()) return resign()
    const { completeUntil } = init.archive()
    if (completeUntil === last.completeUntil && clock.now() - last.atMs < 1.5 * intervalMs) return
    last = { completeUntil, atMs: clock.now() }
    // The round has logged its failure, and `state` reports it.
    await round().catch(() => undefined)
  })
}

function conflictOf(term: Term | undefined): string | null {
  const count = term?.writer.conflictCount ?? 0
  if (count === 0) return null
  return `the copy lists ${counted(count, 'subject')} as forgotten whose keys this cluster still has. If the data directory was set back to an earlier state, forget them again, or restore the archive with --keys, which applies the erasures (see docs/runbooks/data-directory.md). Otherwise a member that knows of them may be down, or a clone of this cluster may use the same location`
}
