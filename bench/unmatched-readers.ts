// Measures what ten times as many readers cost if they match nothing. Their first start takes minutes, because new code runs alone first.
import { measureReaders } from './reader-shapes.ts'
import { runPart } from './run-part.ts'

// The two nodes run one after the other, because the periodic work of the larger one would slow the baseline.
await runPart((settings, cleanUp) => measureReaders([['tenfold'], ['baseline']], settings, cleanUp))
