// Serves the static folder: chooses the file for a request, and its headers.
import type { OutgoingHttpHeaders } from 'node:http'
import { extname, join } from 'node:path'
import send from '@fastify/send'
import type { FastifyReply, FastifyRequest } from 'fastify'
import { routesOf } from '../../api/http/routes-api.ts'
import type { NodeApi } from '../../api/node-api.ts'
import type { Log } from '../../core/log.ts'
import { setLabel } from '../request-route.ts'
import { createCallSignal } from '../streams/call-signal.ts'
import { createFileDates, evaluateConditions } from './file-conditions.ts'
import { createFileTransfers } from './file-transfers.ts'
import { hasHash } from './hashed-names.ts'
import { type Answer, followHeaderRules, headersFor } from './header-rules.ts'
import { type ByteRange, createFileOpener, type OpenFile } from './open-file.ts'
import { createPrecompressed } from './precompressed.ts'
import { sendResponse } from './send-response.ts'
import { checkFolder, findFile, isPublicName, type StaticFolder, unlessMissing } from './static-folder.ts'

const index = 'index.html'
/** A deployment may delete a file after it was found. The next attempt finds its successor. */
const attemptsMax = 2

/** The returned function resolves with false if it has nothing for the path. Throws INVALID_CONFIGURATION. */
export async function createStaticFiles(options: StaticFolder & { readonly log: Log }) {
  const { folder, log } = options
  await checkFolder(options)
  const transfers = createFileTransfers()
  const findCompressed = createPrecompressed(log)
  const openFile = createFileOpener()
  const dateOf = createFileDates()
  const rulesOf = followHeaderRules(log)
  // This reports the mistakes at the start.
  await rulesOf(folder)

  async function* bodyOf(file: OpenFile, range: ByteRange): AsyncGenerator<Uint8Array> {
    try {
      yield* file.read(range)
    } catch (err) {
      log.warn({ err }, 'web: cannot read a file')
      throw err
    }
  }

  /** Resolves with false if the file is gone. */
  async function sendFile(reply: FastifyReply, answer: Answer, node: NodeApi): Promise<boolean> {
    const { request } = reply
    const custom = headersFor(await rulesOf(answer.file.root), answer)
    // A client that asks for a range counts the bytes of the original.
    const isPlain = request.headers.range !== undefined || custom.get('content-encoding')?.[0] !== undefined
    const copy = isPlain
      ? undefined
      : await findCompressed(answer.file, String(request.headers['accept-encoding'] ?? ''))
    const file = await openFile((copy ?? answer.file).realPath).catch(unlessMissing)
    if (file === undefined) return false
    try {
      const date = dateOf(`${answer.isFallback ? '/' : answer.path} ${copy?.encoding}`, file)
      const { status, range } = evaluateConditions(request.headers, file, date)
      const headers: OutgoingHttpHeaders =
        status >= 400
          ? { 'cache-control': 'no-store', 'content-length': 0 }
          : { ...headersOf(answer, custom), etag: file.etag }
      if (status === 304) for (const name of ['content-type', 'content-encoding']) delete headers[name]
      if (status === 416) headers['content-range'] = `bytes */${file.stats.size}`
      if (status === 206)
        headers['content-range'] = `bytes ${range.start}-${range.end - 1}/${file.stats.size}`
      if (range !== undefined) {
        headers['content-length'] = range.end - range.start
        // A copy has no date, because a client could use it to continue with the bytes of the original.
        if (copy !== undefined) headers['content-encoding'] = copy.encoding
        else Object.assign(headers, { 'accept-ranges': 'bytes', 'last-modified': date.text })
      }
      const body = range !== undefined && request.method === 'GET' ? bodyOf(file, range) : null
      const response = { status, headers: mergeHeaders(reply, headers), body }
      await sendResponse(reply, response, { node, signal: createCallSignal(reply) })
      return true
    } finally {
      await file.close()
    }
  }

  return async (reply: FastifyReply, path: string, node: NodeApi): Promise<boolean> => {
    const { request } = reply
    const name = request.method === 'GET' || request.method === 'HEAD' ? decodePath(path) : undefined
    if (name === undefined) return false
    setLabel(request, 'static')
    await transfers.admit(reply)
    try {
      const isFolder = path.endsWith('/')
      for (let attempt = 0; attempt < attemptsMax; attempt += 1) {
        const own = await findFile(folder, isFolder ? name + index : name)
        if (own === undefined && !isFolder && (await findFile(folder, join(name, index))) !== undefined) {
          // Relative links need the slash.
          await reply.redirect(`${path}/${request.url.slice(path.length)}`)
          return true
        }
        const file =
          own ?? (asksForPage(request, { name, path }, node) ? await findFile(folder, index) : undefined)
        if (file === undefined) break
        if (await sendFile(reply, { file, path: `/${name}`, isFallback: file !== own }, node)) return true
      }
      return false
    } finally {
      transfers.release(reply)
    }
  }
}

/** Adds the headers that the listener has set. An undefined value removes such a header. */
function mergeHeaders(reply: FastifyReply, own: OutgoingHttpHeaders): OutgoingHttpHeaders {
  const headers = { ...(reply.getHeaders() as OutgoingHttpHeaders), ...own }
  for (const [name, value] of Object.entries(own)) {
    if (value !== undefined) continue
    delete headers[name]
    reply.raw.removeHeader(name)
  }
  return headers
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
  for (const [name, values] of custom)
    if (values.length === 0) headers[name] = undefined
    else headers[name] = name === 'set-cookie' ? [...values] : values.join(', ')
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
