// Finds the compressed copy of a static file, such as `app.js.br`. Copying and reproducible builds change modification times,
// so a copy counts as current only if it decompresses to the original.
import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { pipeline } from 'node:stream/promises'
import { createBrotliDecompress, createGunzip } from 'node:zlib'
import { LRUCache } from 'lru-cache'
import { messageOf } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import { findFile, type PublicFile, versionOf } from './static-folder.ts'

/** In the order of preference. */
const encodings = [
  { name: 'br', ending: '.br', decompress: createBrotliDecompress },
  { name: 'gzip', ending: '.gz', decompress: createGunzip },
] as const
type Encoding = (typeof encodings)[number]

/** The first request waits for the comparison, so a larger file is sent as it is. */
const originalBytesMax = 64 * 1024 ** 2
const verdictsMax = 10_000

export interface CompressedCopy extends PublicFile {
  readonly encoding: string
}

export function createPrecompressed(
  log: Log,
): (original: PublicFile, acceptEncoding: string) => Promise<CompressedCopy | undefined> {
  const verdicts = new LRUCache<string, Promise<boolean>>({ max: verdictsMax })
  /** One comparison runs at a time, because a Brotli decoder takes up to 16 MiB. Each waiting one has an admitted request. */
  let last: Promise<unknown> = Promise.resolve()

  function isCurrent(copy: PublicFile, original: PublicFile, encoding: Encoding): Promise<boolean> {
    const key = `${copy.name} ${versionOf(copy.stats)} ${versionOf(original.stats)}`
    const known = verdicts.get(key)
    if (known !== undefined) return known
    const verdict = last.then(async () => {
      const why = await compare(copy, original, encoding).catch((error: NodeJS.ErrnoException) => {
        // A lack of descriptors, for example, says nothing about the file.
        if (error.syscall !== undefined && error.code !== 'EACCES') verdicts.delete(key)
        return messageOf(error)
      })
      if (why !== null) log.warn({}, `web: ${copy.name} is not used: ${why}. Compress ${original.name} again`)
      return why === null
    })
    last = verdict
    verdicts.set(key, verdict)
    return verdict
  }

  return async (original, acceptEncoding) => {
    if (original.stats.size > originalBytesMax) return undefined
    for (const encoding of acceptedOf(acceptEncoding)) {
      const copy = await findFile(original.root, original.name + encoding.ending)
      if (copy && (await isCurrent(copy, original, encoding))) return { ...copy, encoding: encoding.name }
    }
    return undefined
  }
}

/** Returns the encodings that the client accepts, the best first. */
function acceptedOf(header: string): readonly Encoding[] {
  const weights = new Map(
    header.split(',').map(entry => {
      const [name = '', weight = 1] = entry.toLowerCase().split(/;\s*q=/)
      return [name.trim(), Number(weight)]
    }),
  )
  const weightOf = ({ name }: Encoding): number => weights.get(name) ?? weights.get('*') ?? 0
  return encodings.filter(each => weightOf(each) > 0).toSorted((a, b) => weightOf(b) - weightOf(a))
}

/** Returns null if the copy matches the original, and otherwise the reason. */
async function compare(
  copy: PublicFile,
  original: PublicFile,
  { decompress }: Encoding,
): Promise<string | null> {
  const read = ({ realPath }: PublicFile) => createReadStream(realPath)
  async function digestOf(chunks: AsyncIterable<Buffer>): Promise<string> {
    const hash = createHash('sha256')
    let left = original.stats.size
    for await (const chunk of chunks) {
      left -= chunk.length
      if (left < 0) throw new Error('it is stale')
      hash.update(chunk)
    }
    return hash.digest('hex')
  }
  const decompressed = await pipeline(read(copy), decompress(), digestOf)
  return decompressed === (await digestOf(read(original))) ? null : 'it is stale'
}
