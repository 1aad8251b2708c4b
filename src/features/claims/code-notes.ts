// Makes a background pass due when this node may have created holders that the registers do not know: it has run other code, has
// taken external appends, or belongs to a recovered cluster. A node can exit before it reaches the marker. Its own settings
// therefore keep these facts until they are noted, so that the next start makes up for it.
import type { AggregateBinding } from '../../aggregates/aggregate-code.ts'
import type { ClusterState } from '../../cluster/cluster-state.ts'
import type { Clock } from '../../core/clock.ts'
import type { LocalStore } from '../../store/store.ts'
import { codeOf, noClaims } from './claims-code.ts'
import type { Marker, Markers, PassResult } from './pass-marker.ts'

/** Begins the name of the setting that keeps a type's code until the marker knows of it. */
export const unnotedPrefix = 'unnotedCode/'
const notedPrefix = 'notedCode/'
const appendedPrefix = 'unnotedAppends/'

/** Appends are noted when they have paused for this long, so that the batches of an import share a pass. */
const quietMs = 5000
/** Appends that never pause are noted at this interval. */
const unnotedMsMax = 10 * 60_000

export interface CodeNotesNeeds {
  readonly clock: Clock
  readonly store: Pick<LocalStore, 'settings' | 'write'>
  readonly state: () => ClusterState
}

export interface CodeNotes {
  /** Whether `note` has nothing to do at present. */
  isNoted(binding: AggregateBinding): boolean
  /** Does nothing while a pass that commands wait for is unfinished. */
  note(binding: AggregateBinding): Promise<void>
  /** Records an external append. Returns a promise until that record is durable. */
  appended(type: string): Promise<void> | undefined
}

interface Appends {
  readonly firstAtMs: number
  lastAtMs: number
  keeping: Promise<void> | undefined
}

export function createCodeNotes({ clock, store, state }: CodeNotesNeeds, markers: Markers): CodeNotes {
  /** The code that this node has compared with its marker. Doing that once keeps the nodes of a rollout from taking turns. */
  const noted = new WeakSet<AggregateBinding>()
  const appends = new Map<string, Appends>()
  const noting = new Map<string, Promise<void>>()
  const read = (name: string): string => store.settings().get(name) ?? ''
  const keep = async (settings: Record<string, string>): Promise<void> => {
    await store.write({ partitions: [], snapshots: [], settings })
  }

  async function noteCode(binding: AggregateBinding): Promise<void> {
    const { type, claims } = binding.definition
    const { aggregateCode } = codeOf(binding)
    const unnoted = read(unnotedPrefix + type)
    // The marker may name this code already, because a pass does not wait for a member that is unreachable.
    const hasRunOther = [unnoted, read(notedPrefix + type)].some(one => one !== '' && one !== aggregateCode)
    const code = hasRunOther ? 'several' : aggregateCode
    if (code !== unnoted) await keep({ [unnotedPrefix + type]: code })
    const isNoted = await markers.update(type, marker => {
      const { sequence, result } = marker
      const isForked = sequence > 0 && result.history !== state().settings?.history
      const isDue = (hasRunOther || isForked) && claims !== undefined
      const fields = isDue ? { aggregateCode, dueAt: sequence } : noteOf(binding, marker)
      // No pass could run while the type had no `claims`, so that time does not count as a delay.
      return fields && result.code === noClaims ? { ...fields, dueSinceMs: undefined } : fields
    })
    if (!isNoted) return
    await keep({ [unnotedPrefix + type]: '', [notedPrefix + type]: aggregateCode })
    noted.add(binding)
  }

  function hasAppendsToNote({ definition: { type, claims } }: AggregateBinding): boolean {
    if (claims === undefined) return false
    const recent = appends.get(type)
    if (recent === undefined) return read(appendedPrefix + type) !== ''
    return clock.now() >= Math.min(recent.lastAtMs + quietMs, recent.firstAtMs + unnotedMsMax)
  }

  async function noteAll(binding: AggregateBinding): Promise<void> {
    const { type } = binding.definition
    if (!noted.has(binding)) await noteCode(binding)
    if (!hasAppendsToNote(binding)) return
    appends.delete(type)
    // A pass that is under way keeps its `dueAt`, or steady appends would never let it end.
    const isNoted = await markers.update(type, ({ sequence, result: { dueAt = sequence } }) => ({
      dueAt,
      appendedAt: sequence,
    }))
    if (isNoted && !appends.has(type)) await keep({ [appendedPrefix + type]: '' })
  }

  return {
    isNoted: binding => noted.has(binding) && !hasAppendsToNote(binding),
    note(binding) {
      const { type } = binding.definition
      const result = noting.get(type) ?? noteAll(binding).finally(() => noting.delete(type))
      noting.set(type, result)
      return result
    },
    appended(type) {
      const known = appends.get(type)
      if (known !== undefined) {
        known.lastAtMs = clock.now()
        return known.keeping
      }
      const first: Appends = { firstAtMs: clock.now(), lastAtMs: clock.now(), keeping: undefined }
      appends.set(type, first)
      first.keeping = keep({ [appendedPrefix + type]: 'yes' }).then(
        () => {
          first.keeping = undefined
        },
        (error: unknown) => {
          appends.delete(type)
          throw error
        },
      )
      return first.keeping
    },
  }
}

/** Returns what the marker must record because a node runs this code. */
function noteOf(binding: AggregateBinding, { sequence, result }: Marker): PassResult | undefined {
  const { code, aggregateCode } = codeOf(binding)
  if (sequence === 0 || result.aggregateCode === aggregateCode) return undefined
  if (code === noClaims) return result.code === code ? undefined : { code, aggregateCode, dueAt: sequence }
  // An upgrade alone needs no pass. But earlier releases entered only one holder of each duplicate that they found.
  const isUpgrade = result.aggregateCode === undefined && (result.code ?? code) === code && !result.count
  return isUpgrade ? { aggregateCode } : { aggregateCode, dueAt: sequence }
}
