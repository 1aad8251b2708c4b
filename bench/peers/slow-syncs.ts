// Compares glyn-node with NATS JetStream on a disk that syncs like a cloud volume. The whole part runs under `delayedSyncs`.
import { syncDelayMs } from '../delayed-syncs.ts'
import { rateRow } from '../load/driver.ts'
import { fsyncRate } from '../machine.ts'
import { runPart } from '../run-part.ts'
import { measureBesideNats } from './beside-nats.ts'

await runPart(async (settings, cleanUp) => {
  if (fsyncRate(settings.folder) > 1000 / syncDelayMs) throw new Error('strace does not delay the syncs')
  const all = await measureBesideNats(settings, cleanUp)
  return all.map(([label, samples]) => rateRow('slow-syncs', label, samples))
})
