// A service on loopback that speaks as much of S3 as an archive needs, and fails as it is told to.
import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'

export interface BucketRequest {
  readonly operation: 'LIST' | 'GET' | 'PUT' | 'DELETE'
  readonly path: string
  readonly query: URLSearchParams
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
  readonly response: ServerResponse
  /** Answers with an error of S3. `more` is further XML inside it. */
  fail(status: number, code: string, more?: string): void
}

export interface FaultyBucket {
  readonly requests: BucketRequest[]
  /** Sees each request first. The bucket then answers as usual, unless this has ended the response or returns 'handled'. */
  intercept: (request: BucketRequest) => unknown
  readonly endpoint: string
  readonly objects: Map<string, Buffer>
  /** `overwrites`: it does not know If-None-Match. `truncates`: and says that all is well. `stalls`: it takes calls and never answers. */
  fault: 'none' | 'overwrites' | 'truncates' | 'full' | 'stalls'
  stop(): Promise<void>
}

export async function startFaultyBucket(): Promise<FaultyBucket> {
  const objects = new Map<string, Buffer>()
  const server = createServer(async (request, response) => {
    const { pathname, searchParams } = new URL(request.url ?? '', 'http://bucket')
    const body = await buffer(request)
    const end = (status: number, content: string | Buffer = ''): void =>
      void response.writeHead(status).end(content)
    const found = objects.get(pathname)
    const seen: BucketRequest = {
      operation: searchParams.has('list-type') ? 'LIST' : (request.method as BucketRequest['operation']),
      path: pathname,
      query: searchParams,
      headers: request.headers,
      body,
      response,
      fail: (status, code, more = '') => end(status, `<Error><Code>${code}</Code>${more}</Error>`),
    }
    bucket.requests.push(seen)
    if (bucket.fault === 'stalls' || bucket.intercept(seen) === 'handled' || response.writableEnded) return
    if (request.method === 'PUT') {
      if (bucket.fault === 'full') end(507, '<Error><Code>InsufficientStorage</Code></Error>')
      else if (
        found !== undefined &&
        request.headers['if-none-match'] === '*' &&
        bucket.fault !== 'overwrites'
      )
        end(412, '<Error><Code>PreconditionFailed</Code></Error>')
      else {
        objects.set(pathname, bucket.fault === 'truncates' ? body.subarray(0, body.length >> 1) : body)
        end(200)
      }
    } else if (request.method === 'DELETE') {
      objects.delete(pathname)
      end(204)
    } else if (searchParams.has('list-type')) {
      const folder = `${pathname.replace(/\/$/, '')}/`
      const all = [...objects].map(([path, { length }]) => ({ key: path.slice(folder.length), length }))
      const listed = all
        .filter(({ key }) => key.startsWith(searchParams.get('prefix') ?? ''))
        .map(({ key, length }) => `<Contents><Key>${key}</Key><Size>${length}</Size></Contents>`)
      end(200, `<ListBucketResult>${listed.join('')}</ListBucketResult>`)
    } else if (found === undefined) end(404, '<Error><Code>NoSuchKey</Code></Error>')
    else end(200, found)
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const bucket: FaultyBucket = {
    endpoint: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    objects,
    requests: [],
    intercept: () => {},
    fault: 'none',
    async stop() {
      server.closeAllConnections()
      server.close()
      await once(server, 'close')
    },
  }
  return bucket
}
