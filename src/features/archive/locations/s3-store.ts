// The object store adapter for Amazon S3 and compatible services.
import { createHash, getFips } from 'node:crypto'
import { addAbortSignal } from 'node:stream'
import { keyPrefixOf } from '../../../api/history/archive-location.ts'
import { type ListedObject, type ObjectStore, permanentFailure } from './object-store.ts'
import { connectS3, type ListedPage } from './s3-client.ts'
import { describeS3Error, isLocked, isMissingObject, statusOf } from './s3-errors.ts'

/** Objects in these classes cannot be read before they are restored. GLACIER_IR can be read at once. */
const coldClasses = ['GLACIER', 'DEEP_ARCHIVE']

/** Throws INVALID_ARGUMENT if the AWS SDK is not installed. */
export async function openS3Store(url: URL): Promise<ObjectStore> {
  const send = await connectS3(url)
  const root = keyPrefixOf(url)
  const objectOf = (name: string) => ({ Bucket: url.host, Key: `${root}${name}` })
  const urlOf = (name: string): string => `s3://${url.host}/${root}${name}`

  return {
    location: url.href,
    async list(prefix, abortSignal, { after = '', onProgress } = {}) {
      const query = { Bucket: url.host, Prefix: `${root}${prefix}` }
      const found: ListedObject[] = []
      const seen = new Set<string>()
      const tokens = new Set<string>()
      let start: object = after === '' ? {} : { StartAfter: `${root}${after}` }
      for (;;) {
        const page = await send(client =>
          client.listObjectsV2({ ...query, ...start }, { abortSignal }),
        ).catch((error: unknown) => {
          throw describeS3Error('ListObjectsV2', urlOf(prefix), error)
        })
        onProgress?.()
        const countBefore = seen.size
        for (const object of objectsOf(page, root)) {
          // Some services ignore StartAfter.
          if (object.name > after && !seen.has(object.name)) found.push(object)
          seen.add(object.name)
        }
        if (page.IsTruncated === false) break
        const token = page.NextContinuationToken ?? ''
        if (token !== '' && !tokens.has(token)) {
          tokens.add(token)
          start = { ContinuationToken: token }
        } else if (token === '' && page.IsTruncated !== true) break
        // The token is unusable, but there may be more. A partial listing would pass for a shorter archive.
        else if (seen.size > countBefore) start = { StartAfter: page.Contents?.at(-1)?.Key }
        else if (page.IsTruncated !== true) break
        else
          throw permanentFailure(
            `ListObjectsV2 ${urlOf(prefix)}: the service reports more objects, but its continuation token is empty or repeats. Check that the service supports paging with ListObjectsV2.`,
          )
      }
      return found
    },
    async create(name, bytes, abortSignal) {
      const input = { ...objectOf(name), ...checksumOf(bytes), Body: bytes, IfNoneMatch: '*' }
      try {
        await send(client => client.putObject(input, { abortSignal }))
        return true
      } catch (error) {
        // With 409, another writer is creating the object. A bucket lock refuses a PUT only if the object exists.
        if ([409, 412].includes(statusOf(error)) || isLocked(error)) return false
        throw describeS3Error('PutObject', urlOf(name), error)
      }
    },
    async read(name, abortSignal, { bytesMax, onProgress } = {}) {
      const input = {
        ...objectOf(name),
        ...(bytesMax === undefined ? {} : { Range: `bytes=0-${bytesMax - 1}` }),
      }
      try {
        const { Body } = await send(client => client.getObject(input, { abortSignal }))
        onProgress?.()
        const chunks: Buffer[] = []
        for await (const chunk of addAbortSignal(abortSignal, Body)) {
          chunks.push(chunk as Buffer)
          onProgress?.()
        }
        return Buffer.concat(chunks).subarray(0, bytesMax)
      } catch (error) {
        if (isMissingObject(error)) return null
        // No range fits an empty object.
        if (statusOf(error) === 416) return Buffer.alloc(0)
        throw describeS3Error('GetObject', urlOf(name), error)
      }
    },
    async remove(name, abortSignal) {
      try {
        const { DeleteMarker } = await send(client => client.deleteObject(objectOf(name), { abortSignal }))
        return { isVersionKept: DeleteMarker === true }
      } catch (error) {
        // Amazon S3 reports success for a missing object, but not every service does.
        if (isMissingObject(error)) return { isVersionKept: false }
        throw describeS3Error('DeleteObject', urlOf(name), error)
      }
    },
  }
}

const objectsOf = (page: ListedPage, root: string): ListedObject[] =>
  (page.Contents ?? []).map(({ Key = '', Size = 0, StorageClass = '' }) => ({
    name: Key.slice(root.length),
    bytes: Size,
    ...(coldClasses.includes(StorageClass) ? { coldClass: StorageClass } : {}),
  }))

/** Buckets with Object Lock require a checksum. Every service knows Content-MD5, but Node.js has no MD5 in FIPS mode. */
const checksumOf = (bytes: Buffer): object =>
  getFips() === 1
    ? { ChecksumSHA256: createHash('sha256').update(bytes).digest('base64') }
    : { ContentMD5: createHash('md5').update(bytes).digest('base64') }
