// Finds the path under which a proxy serves the node. All other paths may belong to other sites, which must not get the token.
import { methodHeader } from '../api/http/media-types.ts'

const probeMsMax = 10_000

/** The path of this page, if the proxy serves it beside the API, as `/dashboard` is beside `/v1`. */
let besideApi: string | undefined

/** Ends with a slash. It is final once {@link findNodePath} has resolved. */
export function nodePath(): string {
  const { pathname } = location
  return pathname === besideApi ? parentOf(pathname) : pathname.replace(/\/?$/, '/')
}

/**
 * A path without a final slash is the node's prefix, unless there is clearly no API below it and a node answers beside it.
 * Rejects if the prefix does not respond. The probes carry no token.
 */
export async function findNodePath(): Promise<void> {
  const { pathname } = location
  if (pathname.endsWith('/') || pathname === besideApi) return
  const { status, headers } = await probe(`${pathname}/`)
  if (headers.has(methodHeader))
    return history.replaceState(history.state, '', location.href.replace(/\/?(?=[?#]|$)/, '/'))
  const isPage = status === 200 && headers.get('content-type')?.startsWith('text/html') === true
  if ((status === 404 || isPage) && (await probe(parentOf(pathname))).headers.has(methodHeader))
    besideApi = pathname
}

const parentOf = (path: string): string => path.slice(0, path.lastIndexOf('/') + 1)

const probe = (path: string): Promise<Response> =>
  fetch(`${location.origin}${path}v1/access`, {
    redirect: 'manual',
    cache: 'no-store',
    signal: AbortSignal.timeout(probeMsMax),
  })
