// The simulator's object store in memory, which tests can also save to a folder.
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { createMemoryBucket } from '../../src/testing/simulator/archive/memory-bucket.ts'

export type { BucketCall } from '../../src/testing/simulator/archive/memory-bucket.ts'

export type VirtualBucket = ReturnType<typeof createVirtualBucket>

export function createVirtualBucket(location: string) {
  const bucket = createMemoryBucket(location)
  return Object.assign(bucket, {
    /** Writes the objects into a folder, for the command line. Returns the URL of the folder. */
    saveTo(folder: string): string {
      mkdirSync(folder, { recursive: true })
      for (const [name, bytes] of bucket.objects) {
        mkdirSync(dirname(join(folder, name)), { recursive: true })
        writeFileSync(join(folder, name), bytes)
      }
      return pathToFileURL(folder).href
    },
  })
}
