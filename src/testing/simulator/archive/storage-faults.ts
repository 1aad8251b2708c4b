// Breaks the archive and the key location, as the seed decides, and heals them.
import { parseObject } from '../../../features/archive/index.ts'
import type { Trace } from '../trace.ts'
import type { Dice } from '../world/seeded-random.ts'
import type { VirtualTime } from '../world/virtual-time.ts'
import type { StorageFaultKind } from './archive-plan.ts'
import { type BucketHealth, type Damage, type FaultyBucket, healthyBucket } from './faulty-bucket.ts'

export interface StorageFaults {
  start(): void
  /** Ends every fault. Damaged and lost objects stay as they are, because the nodes have to repair them. */
  heal(): void
}

/** The average time between two faults. */
const paceMs = 2000
const damagedKeyObjectsMax = 2
/** An altered key object has its old size, so the nodes need a minute to notice it. That makes a seed slow. */
const damages: readonly Damage[] = ['lost', 'lost', 'cut short', 'cut short', 'altered']

export function createStorageFaults(init: {
  readonly time: VirtualTime
  readonly dice: Dice
  readonly trace: Trace
  readonly archive: FaultyBucket
  readonly keys: FaultyBucket
  readonly kinds: readonly StorageFaultKind[]
}): StorageFaults {
  const { time, dice, trace, archive, keys } = init
  let isOver = true

  function degrade(what: string, health: Partial<BucketHealth>): void {
    const bucket = dice.pick([archive, keys])
    trace.record(`${bucket.location} ${what}`)
    const degraded = { ...healthyBucket, ...health }
    bucket.health = degraded
    time.after(dice.between(300, 4000), () => {
      if (bucket.health !== degraded) return
      trace.record(`${bucket.location} works again`)
      bucket.health = healthyBucket
    })
  }

  function damage(bucket: FaultyBucket, names: readonly string[]): void {
    if (names.length === 0) return
    const [name, how] = [dice.pick(names), dice.pick(damages)]
    trace.record(`${bucket.location}: object ${name} is ${how}`)
    bucket.damage(name, how)
  }

  const faults: Readonly<Record<StorageFaultKind, () => void>> = {
    outage: () => degrade('is down', { refused: 1 }),
    flaky: () =>
      degrade('fails some calls, before or after they take effect', { refused: 0.15, lostResponses: 0.15 }),
    slow: () => degrade('is slow', { delayMsMax: dice.pick([100, 1000]) }),
    'unanswered-call'() {
      const bucket = dice.pick([archive, keys])
      trace.record(`${bucket.location} does not answer its next call`)
      bucket.hangNextCall()
      time.after(dice.between(1000, 8000), bucket.resetConnections)
    },
    'damaged-archive'() {
      // With a second damaged object, the undamaged content of the archive would be ambiguous.
      if (archive.originals.size === 0) damage(archive, expendableObjects(archive))
    },
    'damaged-keys'() {
      if (keys.originals.size < damagedKeyObjectsMax) damage(keys, [...keys.objects.keys()].sort())
    },
  }

  function strike(): void {
    if (isOver || init.kinds.length === 0) return
    faults[dice.pick(init.kinds)]()
    time.after(dice.between(0, 2 * paceMs), strike)
  }

  return {
    start() {
      isOver = false
      strike()
    },
    heal() {
      isOver = true
      for (const bucket of [archive, keys]) {
        bucket.health = healthyBucket
        bucket.resetConnections()
      }
    },
  }
}

/** An archive without any object needs an operator, so this leaves out the last object and those that are being merged. */
function expendableObjects({ objects }: FaultyBucket): readonly string[] {
  const parsed = [...objects].flatMap(([name, bytes]) => parseObject({ name, bytes: bytes.length }) ?? [])
  const alone = [...Map.groupBy(parsed, ({ cluster, series }) => `${cluster}/${series}`).values()]
    .map(series => series.map(({ object }) => object).sort((a, b) => a.first - b.first))
    .flatMap(series =>
      series.filter(one =>
        series.every(other => other === one || other.last < one.first || one.last < other.first),
      ),
    )
  return alone.length < 2 ? [] : alone.map(({ name }) => name)
}
