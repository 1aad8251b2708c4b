// Serves the static folder: chooses the file for a request, and its headers. `@fastify/send` does ETags and ranges.
import { once } from 'node:events'
import type { IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http'
import { extname, join } from 'node:path'
import send from '@fastify/send'
import type { FastifyReply, FastifyRequest } from 'fastify'
import type { NodeApi } from '../../api/node-api.ts'
import { routesOf } from '../../api/routes-api.ts'
import type { Log } from '../../core/log.ts'
import { createCallSignal } from '../call-signal.ts'
import { setLabel } from '../request-route.ts'
import { createFileTransfers } from './file-transfers.ts'
import { hasHash } from './hashed-names.ts'
import { followHeaderRules, headersFor } from './header-rules.ts'
import { createPrecompressed } from './precompressed.ts'
import { sendResponse } from './send-response.ts'
import { checkFolder, findFile, isPublicName, type PublicFile, type StaticFolder } from './static-folder.ts'

interface Answer {
  readonly file: PublicFile
  /** The requested path, decoded. */
  readonly path: string
  /** The file is the page, and is sent because the path has no file. */
  readonly isFallback: boolean
}

const index = 'index.html'

/** The returned function resolves with false if it has nothing for the path. Throws INVALID_CONFIGURATION. */
export async function createStaticFiles(options: StaticFolder & { readonly log: Log }) {
  const { folder, log } = options
  await checkFolder(options)
  const transfers = createFileTransfers()
  const findCompressed = createPrecompressed(log)
  const rulesOf = followHeaderRules(log)
  // This reports the mistakes at the start.
  await rulesOf(folder)

  async function sendFile(reply: FastifyReply, answer: Answer, node: NodeApi): Promise<void> {
    const { request } = reply
    const { file, path, isFallback } = answer
    // A page has the same headers under each of its paths.
    const paths = [`/${file.name}`, `/${file.name}`.replace(/\/index\.html$/, '/')]
    const rules = await rulesOf(file.root)
    const custom = isFallback ? headersFor(rules, paths, path) : headersFor(rules, [...paths, path])
    // A client that asks for a range counts the bytes of the original.
    const isPlain = request.headers.range !== undefined || custom.has('content-encoding')
    const copy = isPlain
      ? undefined
      : await findCompressed(file, String(request.headers['accept-encoding'] ?? ''))
    const sent = await send(request.raw, encodeURIComponent((copy ?? file).name), {
      root: file.root,
      cacheControl: false,
      contentType: false,
      dotfiles: 'allow',
      onFile(_path, stats) {
        // Reproducible builds give all files one modification time, so a new page of the same size would keep its ETag.
        Object.assign(stats, { mtime: stats.ctime })
        expireLaterDates(request.raw.headers, stats.ctime)
      },
    })
    if (sent.type === 'error' && sent.statusCode === 500) throw sent.metadata.error
    const headers = reply.getHeaders() as OutgoingHttpHeaders
    for (const [header, value] of Object.entries(sent.headers)) headers[header.toLowerCase()] = value
    if (sent.type === 'file')
      Object.assign(headers, headersOf(answer, custom), copy && { 'content-encoding': copy.encoding })
    else headers['cache-control'] = 'no-store'
    if (sent.statusCode === 304) for (const name of ['content-type', 'content-encoding']) delete headers[name]
    const hasBody = request.method === 'GET' && sent.statusCode !== 304
    // A file that cannot be opened gets an error status.
    if (hasBody && sent.type === 'file') await once(sent.stream, 'open')
    sent.stream.on('error', err => err.name === 'AbortError' || log.warn({ err }, 'web: cannot read a file'))
    async function* chunks(): AsyncGenerator<Uint8Array> {
      for await (const chunk of sent.stream) yield typeof chunk === 'string' ? Buffer.from(chunk) : chunk
    }
    const response = { status: sent.statusCode, headers, body: hasBody ? chunks() : null }
    const signal = createCallSignal(reply)
    await sendResponse(reply, response, { node, signal }).finally(() => sent.stream.destroy())
  }

  return async (reply: FastifyReply, path: string, node: NodeApi): Promise<boolean> => {
    const { request } = reply
    const name = request.method === 'GET' || request.method === 'HEAD' ? decodePath(path) : undefined
    if (name === undefined) return false
    setLabel(request, 'static')
    await transfers.admit(reply)
    try {
      const isFolder = path.endsWith('/')
      const own = await findFile(folder, isFolder ? name + index : name)
      if (own === undefined && !isFolder && (await findFile(folder, join(name, index))) !== undefined) {
        // Relative links need the slash.
        await reply.redirect(`${path}/${request.url.slice(path.length)}`)
        return true
      }
      const file =
        own ?? (asksForPage(request, { name, path }, node) ? await findFile(folder, index) : undefined)
      if (file !== undefined)
        await sendFile(reply, { file, path: `/${name}`, isFallback: file !== own }, node)
      return file !== undefined
    } finally {
      transfers.release(reply)
    }
  }
}

/**
 * A rollback may bring back an older file, so a later date belongs to another version. `@fastify/send` would take it for
 * current, and confirm a stale copy or continue a download with the bytes of this version.
 */
function expireLaterDates(headers: IncomingHttpHeaders, changed: Date): void {
  for (const name of ['if-modified-since', 'if-range']) {
    const value = String(headers[name])
    const isEtag = value.includes('"')
    if (!isEtag && Date.parse(value) > changed.getTime()) headers[name] = new Date(0).toUTCString()
  }
}

/** Returns the path without its first slash, or undefined if it is private, or has `..`, an empty part or a hidden separator. */
function decodePath(path: string): string | undefined {
  if (!path.startsWith('/') || /%2f/i.test(path)) return undefined
  // Fastify has refused a path that cannot be decoded.
  const decoded = decodeURIComponent(path)
  const name = decoded.slice(1)
  return /\/\/|[\\\0]/.test(decoded) || !isPublicName(name) ? undefined : name
}

function headersOf(
  { file, path, isFallback }: Answer,
  custom: ReadonlyMap<string, readonly string[]>,
): OutgoingHttpHeaders {
  const type = send.mime.getType(file.name) ?? 'application/octet-stream'
  const headers: OutgoingHttpHeaders = {
    'content-type': send.isUtf8MimeType(type) ? `${type}; charset=utf-8` : type,
    'x-content-type-options': 'nosniff',
    // A link such as `latest.js` may lead to another hashed file tomorrow.
    'cache-control':
      !isFallback && hasHash(path.slice(1)) ? 'public, max-age=31536000, immutable' : 'no-cache',
  }
  for (const [name, values] of custom) headers[name] = name === 'set-cookie' ? [...values] : values.join(', ')
  const ofFallback = isFallback ? ['accept', 'authorization', 'sec-fetch-dest'] : []
  return { ...headers, vary: ['accept-encoding', ...ofFallback, ...(custom.get('vary') ?? [])].join(', ') }
}

/**
 * A script, an image or a `fetch` must get an error instead of HTML. Clients such as curl do not say what they want, and may
 * mean a route that has other methods, or whose file has not loaded.
 * Programs probe `/.well-known/`, and take any 200 for a yes.
 */
const asksForPage = (
  { headers }: FastifyRequest,
  { name, path }: Record<'name' | 'path', string>,
  node: NodeApi,
): boolean =>
  !name.startsWith('.well-known/') &&
  (headers.accept?.includes('text/html') === true ||
    (extname(name) === '' &&
      (headers.accept ?? '*/*') === '*/*' &&
      (headers['sec-fetch-dest'] ?? headers.authorization) === undefined &&
      routesOf(node)?.hasMissing() !== true &&
      routesOf(node)?.match('GET', path) === undefined))
