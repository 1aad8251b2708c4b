// Compares and opens the locations of archives and key copies.
import { realpath } from 'node:fs/promises'
import { basename, dirname, join, resolve, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import {
  archiveLocations,
  isArchiveLocation,
  isFolder,
  keyPrefixOf,
  toLocation,
} from '../../../api/history/archive-location.ts'
import { GlynError } from '../../../core/errors.ts'
import { withoutSecrets } from '../../../core/text/without-secrets.ts'
import { realTimers, within } from '../../../time/waiting.ts'
import { openFolderStore } from './folder-store.ts'
import type { ObjectStore } from './object-store.ts'
import { openS3Store } from './s3-store.ts'

/** Takes a URL or a path. Does not contact the location. Throws INVALID_ARGUMENT for an invalid one. */
export async function openObjectStore(text: string): Promise<ObjectStore> {
  const location = toLocation(String(text))
  if (!isArchiveLocation(location))
    throw new GlynError(
      'INVALID_ARGUMENT',
      `the location is ${JSON.stringify(withoutSecrets(location))}; allowed: ${archiveLocations}`,
    )
  const url = new URL(location)
  return isFolder(url) ? openFolderStore(url) : await openS3Store(url)
}

/**
 * Whether one location is, or may be, inside the other. Equal bucket names count as one bucket unless their endpoints clearly differ.
 * False if either text is no valid location.
 */
export async function overlaps(a: string, b: string): Promise<boolean> {
  if (!isArchiveLocation(a) || !isArchiveLocation(b)) return false
  const [one, other] = [new URL(a), new URL(b)]
  if (one.protocol !== other.protocol) return false
  if (isFolder(one)) return isNested(await realFolderOf(one), await realFolderOf(other))
  const services = [serviceOf(one), serviceOf(other)]
  return (
    one.host.toLowerCase() === other.host.toLowerCase() &&
    (services.includes(null) || services[0] === services[1]) &&
    isNested(keyPrefixOf(one), keyPrefixOf(other))
  )
}

const isNested = (a: string, b: string): boolean => a.startsWith(b) || b.startsWith(a)

/** A node must start even while the server of a network file system is down. */
const resolveMsMax = 3000

/** The path without symbolic links, as far as they can be resolved in time. It ends with a separator. */
async function realFolderOf(url: URL): Promise<string> {
  // The folder may not be mounted yet. The first call to it reports that.
  const real = (path: string): Promise<string> =>
    realpath(path).catch(async () =>
      dirname(path) === path ? path : join(await real(dirname(path)), basename(path)),
    )
  const path = resolve(fileURLToPath(url))
  return join((await within(realTimers, resolveMsMax, real(path))) ?? path, sep)
}

/** Identifies the service behind a bucket's endpoint. Null if it is unknown. */
function serviceOf(url: URL): string | null {
  const { env } = process
  const endpoint =
    url.searchParams.get('endpoint') || env['AWS_ENDPOINT_URL_S3'] || env['AWS_ENDPOINT_URL'] || ''
  // Without an endpoint, a profile may still name one.
  if (!URL.canParse(endpoint)) return null
  const { hostname, port } = new URL(endpoint)
  const host = hostname.replace(/\.$/, '')
  // Amazon's bucket names are global, whichever endpoint is used.
  if (/\.(amazonaws\.com|api\.aws)$/.test(host)) return 'aws'
  return `${['localhost', '[::1]'].includes(host) ? '127.0.0.1' : host}:${port}`
}
