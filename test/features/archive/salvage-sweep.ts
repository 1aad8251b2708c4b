// Wherever an archive is damaged, every entry is either recovered unchanged, inside a reported gap, or after the reported restore point.
import type { Test } from 'tap'
import { parseToken } from '../../../src/core/history/token.ts'
import { archiveAsBackup } from '../../../src/features/archive/restore/read-archive.ts'
import { readToEnd } from '../../../src/features/backup/save-backup.ts'
import { onVirtualTime, type World } from '../../support/virtual-cluster.ts'
import { add, aggregates, archive, archived } from './restore-scenes.ts'

async function salvage(world: World, atMs: number | null) {
  const { signal } = new AbortController()
  const entries = new Map<string, string>()
  const damage = new Set<string>()
  const store = world.bucket(archive).open('reader', world.clock)
  const source = archiveAsBackup(store, {
    atMs,
    signal,
    skipsDamage: true,
    onDamage: text => damage.add(text),
  })
  const summary = await readToEnd(source, archive, {
    onPart(part) {
      if (part.type !== 'entries') return
      for (const { index, payload } of part.entries)
        entries.set(`${part.partition}:${index}`, Buffer.from(payload).toString('hex'))
    },
  })
  return { entries, damage, summary }
}

/** Damages every object at offsets that are `strideBytes` apart. An odd stride alternates between flipped bits and zeroed stretches. */
export async function sweepDamage(t: Test, strideBytes: number): Promise<void> {
  await onVirtualTime(t, async world => {
    const bucket = world.bucket(archive)
    const node = await world.start('a', { aggregates, archive, partitions: 3 })
    const times: number[] = []
    for (let round = 0; round < 10; round += 1) {
      for (const id of [round, round + 1]) await add(node, `n-${id}`)
      times.push(Date.parse((await archived(world)).at))
    }
    world.kill('a')
    t.match(bucket.names()[0], /0001-0000000008$/, 'the first object is a merged one')
    const faults: string[] = []
    const seen = { whole: 0, gap: 0, unknownLength: 0, earlier: 0 }
    // The second time lies within the merged object.
    for (const atMs of [null, times[5] ?? 0]) {
      const original = await salvage(world, atMs)
      for (const [name, bytes] of [...bucket.objects]) {
        for (let offset = 0; offset < bytes.length; offset += strideBytes) {
          const isBit = offset % 2 === 0
          if (isBit) bucket.flipBit(name, offset)
          else
            bucket.objects.set(name, Buffer.from(bytes).fill(0, offset, Math.min(bytes.length, offset + 250)))
          const { entries, damage, summary } = await salvage(world, atMs)
          bucket.objects.set(name, bytes)
          const { lostRanges = [], token, takenAt } = summary
          const isEarlier = takenAt < original.summary.takenAt
          const lost = [...original.entries]
            .filter(([key, payload]) => entries.get(key) !== payload)
            .map(([key]) => key)
          const unreported = lost.filter(key => {
            const [partition = 0, index = 0] = key.split(':').map(Number)
            if (isEarlier && index > (parseToken(token).get(partition) ?? 0)) return false
            return !lostRanges.some(
              range =>
                range.partition === partition &&
                range.firstIndex <= index &&
                index <= (range.lastIndex ?? index),
            )
          })
          const where = `${name}, byte ${offset}, at ${atMs}`
          if (unreported.length > 0) faults.push(`${where}: ${unreported.join()} are lost silently`)
          if (isEarlier && damage.size === 0)
            faults.push(`${where}: an earlier restore point is used silently`)
          if (isBit && lost.length > 10) faults.push(`${where}: one bit costs ${lost.length} entries`)
          if (lostRanges.some(({ lastIndex }) => lastIndex === null)) seen.unknownLength += 1
          else seen[isEarlier ? 'earlier' : lost.length === 0 ? 'whole' : 'gap'] += 1
        }
      }
    }
    t.strictSame(faults, [])
    t.ok(
      Object.values(seen).every(count => count > 0),
      JSON.stringify(seen),
    )
  })
}
