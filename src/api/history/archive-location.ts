// The syntax of the locations of archives and key copies. It is separate from the archive, because every CLI command
// validates the settings, and most commands must not load the archive.
import { existsSync } from 'node:fs'
import { isAbsolute, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { withLocalFolders } from '../../machine/shell-syntax.ts'

export const archiveLocations = withLocalFolders(
  'an existing folder, such as ./archive or file:///mnt/archive, or s3://bucket/prefix, optionally with ?endpoint=https://host and &region=name',
)

/**
 * Turns a path into its URL, and returns any other text unchanged. A name such as `backups` counts as a path only if it
 * exists, because it may be a bucket without its scheme.
 */
export function toLocation(text: string, cwd = process.cwd()): string {
  if (text === '' || text.includes('://')) return text
  const path = resolve(cwd, text)
  return isAbsolute(text) || /^\.\.?[/\\]/.test(text) || existsSync(path) ? pathToFileURL(path).href : text
}

export function isFolder(url: URL): boolean {
  const { protocol, host, pathname, search, hash } = url
  if (protocol !== 'file:' || host !== '' || pathname.length < 2 || search !== '' || hash !== '') return false
  try {
    fileURLToPath(url)
    return true
  } catch {
    // The path has a lone `%`, or lacks a drive letter on Windows.
    return false
  }
}

/** Checks only the syntax. */
export function isArchiveLocation(text: string): boolean {
  if (!URL.canParse(text)) return false
  const url = new URL(text)
  // The beginning of a secret with an unescaped slash can pass for a port, and its end for a path.
  return isFolder(url) || (isBucket(url) && !/\/\/[^/]*:.*@/s.test(text))
}

/** Accepts `s3://bucket/prefix`, optionally with `?endpoint=https://…` and `region=…`. */
function isBucket(url: URL): boolean {
  const { protocol, host, username, password, searchParams, hash } = url
  const endpoint = searchParams.get('endpoint')
  return (
    protocol === 's3:' &&
    host !== '' &&
    isDecodable(url) &&
    `${username}${password}${hash}` === '' &&
    [...searchParams].every(([name, value]) => ['endpoint', 'region'].includes(name) && value !== '') &&
    (endpoint === null || (URL.canParse(endpoint) && isEndpoint(new URL(endpoint))))
  )
}

function isDecodable(url: URL): boolean {
  try {
    keyPrefixOf(url)
    return true
  } catch {
    // The path has a `%` that starts no escape sequence.
    return false
  }
}

/** An endpoint must not contain credentials, because `status` shows the location. */
const isEndpoint = ({ protocol, username, password }: URL): boolean =>
  /^https?:$/.test(protocol) && `${username}${password}` === ''

/** The start of all keys of a location: empty, or a path that ends with a slash. Throws URIError for invalid percent-encoding. */
export function keyPrefixOf(url: URL): string {
  const folder = decodeURIComponent(url.pathname).replace(/^\/+|\/+$/g, '')
  return folder === '' ? '' : `${folder}/`
}
