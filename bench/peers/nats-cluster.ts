// Measures NATS JetStream as an event store, on three nodes.
import { comparisonRows } from '../load/driver.ts'
import { labels } from '../report/labels.ts'
import { runPart } from '../run-part.ts'
import { measureNats } from './nats-bank.ts'

await runPart(async (settings, cleanUp) =>
  [...(await measureNats(settings, cleanUp, labels.natsCluster))].flatMap(rates => comparisonRows(...rates)),
)
