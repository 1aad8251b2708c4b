// Measures what ten times as many readers cost if they match nothing. Their first start takes minutes, because new code runs alone first.
import { measureReaders } from './reader-shapes.ts'
import { runPart } from './run-part.ts'

await runPart((settings, cleanUp) => measureReaders(['tenfold', 'baseline'], settings, cleanUp))
