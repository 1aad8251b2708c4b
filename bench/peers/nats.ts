// Measures NATS JetStream as an event store.
import { comparisonRows } from '../load/driver.ts'
import { runPart } from '../run-part.ts'
import { measureNats } from './nats-bank.ts'

await runPart(async (settings, cleanUp) =>
  [...(await measureNats(settings, cleanUp))].flatMap(([label, samples]) => comparisonRows(label, samples)),
)
