// A short update is encoded once for all its watchers, and goes straight to their sockets. The bounds on unsent bytes still hold.

import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setImmediate as nextTurn } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { reachSocket } from '../../src/api/http/control-socket.ts'
import { createSharedAnswers } from '../../src/api/streams/shared-answers.ts'
import { LatestAnswer, readDirectly } from '../../src/api/streams/watch-api.ts'
import { GlynError } from '../../src/core/errors.ts'
import { silentLog } from '../../src/core/log.ts'
import { startUnsentBytes } from '../../src/node/start-unsent-bytes.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { writeAnswer } from '../../src/server/routes/watch-stream.ts'
import { createManualClock } from '../mesh/manual-clock.ts'
import { createFolder } from '../support/memory-io.ts'
import { startMemoryNode } from '../support/memory-node.ts'
import { needsPosix } from '../support/platforms.ts'

/** Each character has two bytes, and the length of a chunk counts bytes. */
const padding = 'ü'.repeat(4000)
/** Together they exceed what a unix socket and its client buffer. */
const answers = 300

const routes = {
  'GET /v1/watch/totals/of': undefined,
  'POST /v1/watches': JSON.stringify({ watches: [{ name: 'totals', question: 'of' }] }),
}

/** Opens two watches that nobody reads, and gives each of them all answers. */
async function stall(t: Test, route: string, body: string | undefined) {
  const node = await startMemoryNode(t)
  const clock = createManualClock()
  const unsent = startUnsentBytes(clock, silentLog, { bytesMax: 1000 })
  const mailboxes: LatestAnswer[] = []
  node.unsentBytes = () => unsent
  node.watchJson = async function* (_name, _question, _parameters, options) {
    const mailbox = new LatestAnswer()
    mailboxes.push(mailbox)
    mailbox.put({ json: '[0]', token: '1:0' })
    options.signal.addEventListener('abort', () => mailbox.close())
    yield await options[readDirectly](mailbox)
  }
  const socketPath = join(await createFolder(t), 's')
  const server = await createControlServer({ node, socketPath, log: silentLog })
  t.teardown(() => server.close())
  const socket = await reachSocket(socketPath)
  t.teardown(socket.release)
  async function open(): Promise<IncomingMessage> {
    const [method, path] = route.split(' ')
    const headers = body === undefined ? {} : { 'content-type': 'application/json' }
    const sent = request({ socketPath: socket.path, method, path, headers, agent: false }).on(
      'error',
      () => {},
    )
    return (await once(sent.end(body), 'response'))[0]
  }
  const responses = [await open(), await open()]
  for (let count = 1; count <= answers; count += 1) {
    await nextTurn()
    for (const mailbox of mailboxes) mailbox.put({ json: `[${count},"${padding}"]`, token: `1:${count}` })
  }
  return { clock, unsent, mailboxes, responses }
}

for (const [route, body] of Object.entries(routes)) {
  t.test(
    `${route}: a stalled watcher holds one message, and then gets the newest answer`,
    needsPosix('Unix sockets, whose writes complete at once'),
    async t => {
      const { unsent, mailboxes, responses } = await stall(t, route, body)
      t.equal(Math.round(unsent.bytesOf('watch') / Buffer.byteLength(padding)), responses.length)
      for (const mailbox of mailboxes) mailbox.fail(new GlynError('QUERY_FAILED', 'the end'))
      for (const received of await Promise.all(responses.map(text))) {
        const counts = [...received.matchAll(/\[(\d+),"ü{4000}"\]/g)].map(([, count]) => Number(count))
        t.ok(counts.length < answers, 'answers were skipped')
        t.strictSame(counts, [...counts.slice(1).map((_, index) => index + 1), answers])
        t.match(received.slice(-300), /QUERY_FAILED/)
      }
      t.equal(unsent.bytesOf('watch'), 0)
    },
  )

  t.test(`${route}: stalled watchers are cut when the total is exceeded`, async t => {
    const { clock, unsent, responses } = await stall(t, route, body)
    await clock.advance(2000)
    t.strictSame([unsent.closedOf('watch'), unsent.bytesOf('watch')], [2, 0])
    await Promise.all(responses.map(response => t.rejects(text(response), { code: 'ECONNRESET' })))
  })
}

t.test('watchers share a message only if every part of it is equal', async t => {
  const sharing = createSharedAnswers()('totals', 'of', {})
  const frame = (update, _answers, watch) => [JSON.stringify([update, watch]), '']
  const update = { json: '1', token: '1:1', isChanged: true, history: 'whole' }
  function messageFor(fields, { watch = 0, framing = frame } = {}) {
    const written: unknown[] = []
    writeAnswer({ writeShort: one => written.push(one) }, framing, { ...update, ...fields }, sharing, watch)
    return written[0]
  }
  const first = messageFor({})
  for (const fields of [{ json: '2' }, { token: '1:2' }, { history: 'concealed' }, { isReset: true }])
    t.not(messageFor(fields), first, JSON.stringify(fields))
  t.not(messageFor({}, { watch: 1 }), first, 'another index')
  t.not(messageFor({}, { framing: () => ['', ''] }), first, 'another route')
  t.equal(messageFor({}), first)
})
