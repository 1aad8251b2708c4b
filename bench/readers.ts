// Compares a node with many queries, handlers and process managers with a node that has none.
import { measureReaders } from './reader-shapes.ts'
import { runPart } from './run-part.ts'

// The first shape also fills the compile cache.
await runPart((settings, cleanUp) =>
  measureReaders([['oneQuery', 'alone', 'none', 'shared']], settings, cleanUp),
)
