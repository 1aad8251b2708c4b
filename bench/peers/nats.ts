// Measures NATS JetStream as an event store, on one node.
import { comparisonRows } from '../load/driver.ts'
import { labels } from '../report/labels.ts'
import { runPart } from '../run-part.ts'
import { measureNats } from './nats-bank.ts'

await runPart(async (settings, cleanUp) =>
  [...(await measureNats(settings, cleanUp, labels.nats))].flatMap(rates => comparisonRows(...rates)),
)
