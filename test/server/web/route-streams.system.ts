// A route's streams on its real thread: code that overlooks the end of a request, and the end of a user's access.
import t from 'tap'
import { ann, rules } from '../../features/users/help-desk.ts'
import { provider } from '../../features/users/served-users.ts'
import { eventually } from '../../support/eventually.ts'
import { serveRoutes } from './served-routes.ts'
import { createVisitor, protocols } from './visitor.ts'

t.setTimeout(300_000)

/** `/do/:action` runs its action in a timer, where nothing catches an error, and responds after it. */
const careless = `
  import { PassThrough, Readable } from 'node:stream'
  const state = { thread: crypto.randomUUID(), ended: 0, caught: 0, rounds: 0 }
  let last
  const listeners = []
  const keep = (controller, request) => {
    last = { controller, request }
    listeners.push(controller)
  }
  const source = (request, type) => ({ type, start: controller => keep(controller, request), cancel: () => (state.ended += 1) })
  const streams = {
    plain: request => new ReadableStream(source(request)),
    bytes: request => new ReadableStream(source(request, 'bytes')),
    piped: request => new ReadableStream(source(request)).pipeThrough(new TextEncoderStream()),
    transformed: request => new TransformStream(source(request)).readable,
    complete: request => new ReadableStream({ start: controller => (keep(controller, request), controller.close(), (state.ended += 1)) }),
    upload(request) {
      request.signal.onabort = () => (state.ended += 1)
      return Readable.toWeb(Readable.fromWeb(request.body).pipe(new PassThrough()))
    },
  }
  const actions = {
    write: () => last.controller.enqueue(Buffer.from('late')),
    close: () => last.controller.close?.(),
    reject: async () => last.controller.enqueue(Buffer.from('late')),
    check: () => last.request.signal.throwIfAborted(),
    careful() { try { last.controller.enqueue(Buffer.from('late')) } catch { state.caught += 1 } },
    loop() { last.controller.enqueue(Buffer.from('late')); state.rounds += 1 },
    reset: () => listeners.splice(0),
    broadcast() { for (const controller of listeners) controller.enqueue('x') },
    finish: () => last.controller.close(),
    bug() { const stream = new ReadableStream(); stream.getReader(); stream.getReader() },
  }
  export default defineRoute({ path: '/:kind/*', access: 'anyone', timeoutMs: 240_000, async handle(request, { params }) {
    if (params.kind === 'do') await new Promise(resolve => setTimeout(() => (setImmediate(resolve), actions[params['*']]())))
    if (params.kind === 'now') actions[params['*']]()
    if (params.kind in streams) return new Response(streams[params.kind](request), { headers: { 'content-type': 'text/plain' } })
    return Response.json(state)
  } })`

t.test('code that overlooks the end of one request fails no other', async t => {
  const { node, logged } = await serveRoutes(t, { careless })
  const visitor = createVisitor(t, node.web)
  const ask = async (path: string) => await (await visitor.fetch(path)).json()
  const { thread } = await ask('/state')
  async function end(work: () => Promise<unknown>): Promise<void> {
    const { ended } = await ask('/state')
    await work()
    await eventually(async () => (await ask('/state')).ended !== ended, 'the request has ended')
  }
  const leave = (path: string) =>
    end(async () => {
      const call = visitor.begin('GET', path)
      call.body.end()
      await call.response
      call.leave()
    })
  const endings = {
    plain: () => leave('/plain'),
    bytes: () => leave('/bytes'),
    piped: () => leave('/piped'),
    transformed: () => leave('/transformed'),
    head: () => end(async () => (await visitor.fetch('/plain', { method: 'HEAD' })).text()),
    complete: () => end(async () => (await visitor.fetch('/complete')).text()),
  }
  for (const [name, ending] of Object.entries(endings)) {
    await ending()
    for (const action of ['write', 'close', 'reject', 'check'])
      t.match(await ask(`/do/${action}`), { thread }, `${action} after ${name}`)
  }

  await end(async () => {
    const upload = visitor.begin('POST', '/upload')
    upload.body.write('half of it')
    await upload.response
    upload.leave()
  })
  t.match(await ask('/state'), { thread }, 'a piped upload without a listener for errors')

  await leave('/plain')
  t.match(await ask('/do/loop'), { rounds: 0 }, 'the first late write throws, which may stop its code')
  await ask('/do/careful')
  t.match(await ask('/do/careful'), { caught: 2 }, 'code that catches the error always gets it')
  t.match(await ask('/do/loop'), { rounds: 1 }, 'code that comes back is spared')

  const statusNow = async () => (await visitor.fetch('/now/write')).status
  t.same(
    [await statusNow(), await statusNow()],
    [500, 200],
    'so is a request that writes to the streams of others',
  )

  await ask('/do/reset')
  await leave('/plain')
  for (const _ of [1, 2]) await ask('/do/broadcast')
  await leave('/plain')
  const staying = await visitor.fetch('/plain')
  for (const action of ['broadcast', 'broadcast', 'finish']) await ask(`/do/${action}`)
  t.equal(await staying.text(), 'xx', 'a broadcast gets past those who have left')
  t.match(
    logged.filter(line => /did not catch|nobody awaits|restarts/.test(line)),
    [/Stop them in the stream's cancel\(\)/],
  )

  t.equal((await visitor.fetch('/do/bug')).status, 500)
  await eventually(async () => (await visitor.fetch('/state')).ok, 'the thread has restarted')
  t.not((await ask('/state')).thread, thread, 'another error with the same code restarts the thread')
})

const news = `
  let aborted = 0
  export default defineRoute({ path: '/:kind', access: 'anyone', timeoutMs: 240_000, handle(request, { params: { kind } }) {
    if (kind === 'aborted') return Response.json(aborted)
    request.signal.onabort = () => (aborted += 1)
    const pull = kind === 'quiet' ? undefined : controller => controller.enqueue(new Uint8Array(65_536))
    return new Response(new ReadableStream({ pull }), { headers: { 'content-type': 'text/event-stream' } })
  } })`

t.test(
  "a stream ends with its JWT, whether it is quiet or unread, and is not one of the user's watches",
  async t => {
    const users = { ...rules, limits: { watches: 1 }, jwt: { ...rules.jwt, jwks: { keys: [provider.jwk] } } }
    const { node } = await serveRoutes(t, { news }, { users })
    const visitors = protocols.map(protocol => createVisitor(t, node.web, protocol))
    const open = async (exp: number) => {
      const headers = { authorization: `Bearer ${await provider.sign({ ...ann, exp })}` }
      return await Promise.all(
        visitors.flatMap(({ fetch }) => ['/quiet', '/busy'].map(path => fetch(path, { headers }))),
      )
    }
    const aborted = async () => await (await visitors[0].fetch('/aborted')).json()
    const nowSeconds = Math.floor(Date.now() / 1000)
    const lasting = await open(nowSeconds + 86_400)
    const expiring = await open(nowSeconds + 60)
    t.same(
      [...lasting, ...expiring].map(({ status }) => status),
      Array(8).fill(200),
    )
    const { now } = Date
    Date.now = () => now() + 3_600_000
    t.teardown(() => Object.assign(Date, { now }))
    await eventually(async () => (await aborted()) >= 4, "the route's signals have aborted")
    for (const response of expiring) await t.rejects(response.text())
    t.equal(await aborted(), 4, 'the streams of a valid JWT continue')
  },
)
