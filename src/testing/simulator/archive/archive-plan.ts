// The archive options of a simulation, and how the seed chooses the omitted ones.
import { GlynError } from '../../../core/errors.ts'
import type { FaultKind } from '../faults/nemesis.ts'
import type { Dice } from '../world/seeded-random.ts'

/** The faults of the archive and the key location. */
export const storageFaultKinds = [
  'outage',
  /** Some calls fail, before or after they take effect. */
  'flaky',
  'slow',
  'unanswered-call',
  /** One object of the archive is lost, cut short or altered. */
  'damaged-archive',
  /** The same for objects of the key copy. */
  'damaged-keys',
] as const

/** A fault that the simulator can inject into the archive or the key location. */
export type StorageFaultKind = (typeof storageFaultKinds)[number]

const endings = ['none', 'one-replica', 'keeper-leaves'] as const
const keyHangs = ['none', 'short', 'past-deadline'] as const

/** How a simulation uses its archive, and which faults the archive meets. */
export interface ArchivePlan {
  /** All of the first nodes but one run with `--keep-local`. */
  readonly keepLocal: boolean
  readonly storageFaults: readonly StorageFaultKind[]
  /** Before the other faults, one call to the key location gets no response: for some seconds, or until the node gives up. */
  readonly keyHang: (typeof keyHangs)[number]
  /** What an operator does at the end, with `keepLocal`: lowers `replicas` to 1, or removes the node that keeps all events. */
  readonly ending: (typeof endings)[number]
}

/** The parts of the plan that a caller fixes. */
export type ArchiveOptions = Partial<ArchivePlan>

/** These faults can take away the only node that keeps all events. */
const departures: readonly FaultKind[] = ['leave', 'lost-disk', 'older-copy']

/** Throws INVALID_ARGUMENT. */
export function drawArchivePlan(
  options: ArchiveOptions,
  faults: readonly FaultKind[],
  dice: Dice,
): ArchivePlan {
  const keepLocal = options.keepLocal ?? dice.apart('keep-local').chance(0.7)
  // An offloaded event is lost for good if the archive and the only full copy both lose it.
  const mayLoseKeeper = keepLocal && faults.some(kind => departures.includes(kind))
  const drawn = storageFaultKinds.filter(
    kind => dice.apart(kind).chance(0.6) && !(kind === 'damaged-archive' && mayLoseKeeper),
  )
  const hangs = dice.apart('key hang')
  const plan: ArchivePlan = {
    keepLocal,
    storageFaults: options.storageFaults ?? drawn,
    keyHang: options.keyHang ?? (hangs.chance(0.7) ? 'none' : hangs.chance(0.8) ? 'short' : 'past-deadline'),
    ending: options.ending ?? (keepLocal ? dice.apart('ending').pick(endings) : 'none'),
  }
  for (const kind of plan.storageFaults) checkChoice('a storage fault', kind, storageFaultKinds)
  checkChoice('keyHang', plan.keyHang, keyHangs)
  checkChoice('ending', plan.ending, endings)
  return plan
}

function checkChoice(name: string, value: string, allowed: readonly string[]): void {
  if (allowed.includes(value)) return
  throw new GlynError(
    'INVALID_ARGUMENT',
    `simulate: ${name} of archive is ${value}; allowed: ${allowed.join(', ')}`,
  )
}
