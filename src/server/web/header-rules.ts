// Reads the file `_headers` of the static folder, which has the format of Netlify and Cloudflare Pages.
import { readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { unescape as unescapePath } from 'node:querystring'
import { decodeFile } from '../../api/decode-text.ts'
import { messageOf } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import { isMissing, versionOf } from './static-folder.ts'

export interface HeaderRule {
  readonly pattern: RegExp
  /** Names are in lower case. Null removes the values of earlier lines. */
  readonly headers: (readonly [name: string, value: string | null])[]
}

export interface HeaderRules {
  readonly rules: readonly HeaderRule[]
  /** What is ignored, and why. They quote no value, which may be a password. */
  readonly mistakes: readonly string[]
}

/** Every request for a file is matched against all rules. */
const bytesMax = 256 * 1024
/** These describe the connection or the bytes of one response. */
const ownHeaders =
  /^(connection|keep-alive|proxy-connection|te|trailer|transfer-encoding|upgrade|http2-settings|content-length|content-range|accept-ranges|date|etag|last-modified)$/

/** A file that is missing has no rules, and one that cannot be used has a mistake. Throws if the machine fails. */
export async function readHeaderRules(folder: string): Promise<HeaderRules> {
  const file = join(folder, '_headers')
  const unusable = (why: string): HeaderRules => ({ rules: [], mistakes: [`${file} is ignored: ${why}`] })
  try {
    const stats = await stat(file)
    if (!stats.isFile() || stats.size > bytesMax) return unusable('allowed: a text file of up to 256 KiB')
    return parseRules(decodeFile(await readFile(file), 'its content'), file)
  } catch (error) {
    if (isMissing(error)) return { rules: [], mistakes: [] }
    const { syscall, code } = error as NodeJS.ErrnoException
    if (syscall !== undefined && code !== 'EACCES') throw error
    return unusable(messageOf(error))
  }
}

/** The returned function reads the file again if it has changed, and logs the mistakes of each version once. */
export function followHeaderRules(log: Log): (root: string) => Promise<HeaderRules> {
  let known: { readonly version: string; readonly read: Promise<HeaderRules> } | undefined
  async function read(root: string): Promise<HeaderRules> {
    const found = await readHeaderRules(root).catch(error => {
      known = undefined
      throw error
    })
    for (const mistake of found.mistakes) log.warn({}, `web: ${mistake}`)
    return found
  }
  return async root => {
    // Reading reports the error.
    const version = await stat(join(root, '_headers')).then(versionOf, messageOf)
    if (known?.version !== version) known = { version, read: read(root) }
    return await known.read
  }
}

function parseRules(text: string, file: string): HeaderRules {
  const rules: HeaderRule[] = []
  const mistakes: string[] = []
  /** Null after a wrong path, whose headers must not join the previous rule. */
  let rule: HeaderRule | null | undefined
  for (const [index, line] of text
    .split('\n')
    .map(each => each.trim())
    .entries()) {
    if (line === '' || line.startsWith('#')) continue
    const ignore = (why: string): void => void mistakes.push(`${file}:${index + 1} is ignored: ${why}`)
    const [, removed, given = removed, value = null] =
      /^(?:!\s*([\w-]+)|([\w-]+)\s*:(?!\/\/)\s*(.*))$/.exec(line) ?? []
    const name = given?.toLowerCase()
    if (name === undefined) {
      const pattern = patternOf(line)
      rule = pattern && { pattern, headers: [] }
      if (rule !== null) rules.push(rule)
      else
        ignore(
          'allowed: "Name: value", or a path such as /assets/* with at most one *. The headers up to the next path are ignored too',
        )
    } else if (rule === undefined) ignore('a path, such as /*, must come before its headers')
    else if (ownHeaders.test(name)) ignore(`the node sets ${name} itself. Remove the line`)
    else if (name === 'basic-auth') ignore('the node asks for no password, so these files are public')
    else if (/[^\t -~]/.test(value ?? '')) ignore('a value may contain only printable ASCII characters')
    else rule?.headers.push([name, value])
  }
  return { rules, mistakes }
}

/** `*` matches anything, and `:name` matches one segment. Returns null if the line is not a path. */
function patternOf(line: string): RegExp | null {
  if (!/^\/[^\s?]*$/.test(line) || line.split('*').length > 2) return null
  // A percent sign that begins no escape sequence stands for itself.
  const source = unescapePath(line)
    .replace(/[$()+.?[\\\]^{|}]/g, '\\$&')
    .replace('*', '.*')
    .replace(/\/:[a-z]\w*/gi, '/[^/]+')
  return new RegExp(`^${source}$`, 's')
}

/**
 * Returns the headers of the rules that match a path of the file, or `pagePath`, which is the requested path if
 * the file is sent in place of a missing one. A rule for a missing file says nothing about the page's type or lifetime.
 */
export function headersFor(
  { rules }: HeaderRules,
  filePaths: readonly string[],
  pagePath?: string,
): Map<string, string[]> {
  const found = new Map<string, string[]>()
  for (const { pattern, headers } of rules) {
    const isOfFile = filePaths.some(path => pattern.test(path))
    if (!isOfFile && (pagePath === undefined || !pattern.test(pagePath))) continue
    for (const [name, value] of headers) {
      if (!isOfFile && /cache-control$|^(expires|content-(type|encoding|disposition))$/.test(name)) continue
      if (value === null) found.delete(name)
      else found.set(name, name === 'content-type' ? [value] : [...(found.get(name) ?? []), value])
    }
  }
  return found
}
