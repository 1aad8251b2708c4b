// Serves the static folder. This file decides which file a path may reach. `@fastify/send` does types, ETags and ranges.
import { once } from 'node:events'
import { realpath, stat } from 'node:fs/promises'
import type { OutgoingHttpHeaders } from 'node:http'
import { extname, isAbsolute, join, relative, resolve, sep } from 'node:path'
import send from '@fastify/send'
import type { FastifyReply, FastifyRequest } from 'fastify'
import type { NodeApi } from '../../api/node-api.ts'
import { routesOf } from '../../api/routes-api.ts'
import { GlynError, messageOf } from '../../core/errors.ts'
import type { Log } from '../../core/log.ts'
import { createCallSignal } from '../call-signal.ts'
import { setLabel } from '../request-route.ts'
import { createFileTransfers } from './file-transfers.ts'
import { sendResponse } from './send-response.ts'

interface StaticFolder {
  readonly folder: string
  readonly privatePaths: Readonly<Record<string, unknown>>
  readonly log: Log
}

const index = 'index.html'

/** The returned function resolves with false if it has nothing for the path. Throws INVALID_CONFIGURATION. */
export async function createStaticFiles(options: StaticFolder) {
  const { folder, log } = options
  await checkFolder(options)
  const transfers = createFileTransfers()

  async function sendFile(reply: FastifyReply, { root, name }: Found, node: NodeApi): Promise<void> {
    const { request } = reply
    const sent = await send(request.raw, encodeURIComponent(name), {
      root,
      cacheControl: false,
      // Reproducible builds give all files one modification time, so a new page of the same size would keep its ETag.
      onFile: (_path, stats) => void Object.assign(stats, { mtime: stats.ctime }),
    })
    if (sent.type === 'error' && sent.statusCode === 500) throw sent.metadata.error
    const headers = reply.getHeaders() as OutgoingHttpHeaders
    for (const [header, value] of Object.entries(sent.headers)) headers[header.toLowerCase()] = value
    if (sent.statusCode !== 304) headers['content-type'] ??= 'application/octet-stream'
    headers['x-content-type-options'] = 'nosniff'
    headers['cache-control'] =
      sent.type === 'file' && hasHash(name) ? 'public, max-age=31536000, immutable' : 'no-cache'
    const hasBody = request.method === 'GET' && sent.statusCode !== 304
    // A file that cannot be opened gets an error status.
    if (hasBody && sent.type === 'file') await once(sent.stream, 'open')
    sent.stream.on('error', err => err.name === 'AbortError' || log.warn({ err }, 'web: cannot read a file'))
    async function* chunks(): AsyncGenerator<Uint8Array> {
      for await (const chunk of sent.stream) {
        transfers.progress(reply)
        yield typeof chunk === 'string' ? Buffer.from(chunk) : chunk
      }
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
    transfers.admit(reply)
    try {
      const isFolder = path.endsWith('/')
      let found = await findFile(folder, isFolder ? name + index : name)
      if (found === undefined && !isFolder && (await findFile(folder, join(name, index))) !== undefined) {
        // Relative links need the slash.
        await reply.redirect(`${path}/${request.url.slice(path.length)}`)
        return true
      }
      if (found === undefined && asksForPage(request, name, node)) found = await findFile(folder, index)
      if (found !== undefined) await sendFile(reply, found, node)
      return found !== undefined
    } finally {
      transfers.release(reply)
    }
  }
}

/** Returns the path without its first slash, or undefined if it has a dotfile, `..`, an empty part or a hidden separator. */
function decodePath(path: string): string | undefined {
  if (!path.startsWith('/') || /%2f/i.test(path)) return undefined
  // Fastify has refused a path that cannot be decoded.
  const decoded = decodeURIComponent(path)
  return /\/[./]|[\\\0]/.test(decoded) ? undefined : decoded.slice(1)
}

interface Found {
  readonly root: string
  /** Relative to `root`, and without symbolic links. */
  readonly name: string
}

async function findFile(folder: string, wanted: string): Promise<Found | undefined> {
  try {
    // The folder itself may be a link that each deployment changes.
    const root = await realpath(folder)
    const file = await realpath(join(root, wanted))
    const name = relative(root, file)
    const isPublic = !isAbsolute(name) && !name.split(sep).some(part => part.startsWith('.'))
    return isPublic && (await stat(file)).isFile() ? { root, name } : undefined
  } catch (error) {
    const { code = '' } = error as NodeJS.ErrnoException
    if (['ENOENT', 'ENOTDIR', 'ENAMETOOLONG', 'ELOOP'].includes(code)) return undefined
    throw error
  }
}

/**
 * A script, an image or a `fetch` must get an error instead of HTML. Clients such as curl do not say what they want, and may
 * mean a route whose file has not loaded.
 */
const asksForPage = ({ headers }: FastifyRequest, name: string, node: NodeApi): boolean =>
  headers.accept?.includes('text/html') === true ||
  (extname(name) === '' &&
    (headers.accept ?? '*/*') === '*/*' &&
    (headers['sec-fetch-dest'] ?? headers.authorization) === undefined &&
    routesOf(node)?.hasMissing() !== true)

/** Recognises `main.3f2a1b9c.js`, and Vite's `assets/index-BxK3a9_f.js`, but not `assets/Inter-SemiBold.woff2`. */
function hasHash(name: string): boolean {
  if (/[.-](?=[\da-f]*[a-f])(?=[\da-f]*\d)[\da-f]{8,}\.[\w.]+$/.test(name)) return true
  const [, hash] = /^assets[\\/].*-([\w-]{8})\.[\w.]+$/.exec(name) ?? []
  return hash !== undefined && /[A-Z]/.test(hash) && !/^([A-Z]?[a-z]{2,}|[-_\d])+$/.test(hash)
}

async function checkFolder({ folder, privatePaths }: StaticFolder): Promise<void> {
  const refuse = (why: string): never => {
    throw new GlynError('INVALID_CONFIGURATION', `web-static ${folder} ${why}`)
  }
  const root = await realpath(folder).catch(error =>
    refuse(`cannot be read: ${messageOf(error)}. Build the page first`),
  )
  if (!(await stat(root)).isDirectory()) refuse('is not a folder; allowed: the folder with index.html')
  const holds = (outer: string, inner: string): boolean => join(inner, sep).startsWith(join(outer, sep))
  for (const [what, path] of Object.entries(privatePaths)) {
    if (typeof path !== 'string') continue
    // A path that does not exist yet is compared as it is written.
    const real = await realpath(path).catch(() => resolve(path))
    const isInData = what === 'the data directory' && holds(real, root)
    if (isInData || holds(root, real) || holds(folder, resolve(path)))
      refuse(
        `${isInData ? 'is inside' : 'holds'} ${what} (${path}), which would become public. Use a folder with only the built page, such as dist`,
      )
  }
}
