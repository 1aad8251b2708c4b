// Compares the CPU time that a command costs each node of glyn-node and of NATS JetStream.
import { rateRow } from '../load/driver.ts'
import { inFlightColumn, inMicros, row } from '../report/figures.ts'
import { runPart } from '../run-part.ts'
import { measureBesideNats } from './beside-nats.ts'

await runPart(async (settings, cleanUp) =>
  (await measureBesideNats(settings, cleanUp)).flatMap(([label, samples]) => [
    ...samples.map(({ inFlight, nodeMicros }) => row('cpu-time', label, { [inFlightColumn(inFlight)]: inMicros(nodeMicros) })),
    rateRow('cpu-time-rates', label, samples),
  ]),
)
