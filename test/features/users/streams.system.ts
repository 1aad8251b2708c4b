// A user's streams end when the JWT expires, even if they are idle. The server checks them once a second, in real time.
import t from 'tap'
import { startMemoryNode } from '../../support/memory-node.ts'
import { ann, application } from './help-desk.ts'
import { provider, serveUsers, startSeconds } from './served-users.ts'

t.setTimeout(600_000)

const node = await startMemoryNode(t, application)
const watch = 'GET /v1/watch/desk/list?parameters={"org":"acme"}'
const events = 'GET /v1/events?aggregateType=ticket&aggregateId=acme/1'
const expired = /"code":"UNAUTHORIZED".*"reason":"expired"/
const as = await provider.sign({ ...ann, exp: startSeconds + 60 })
const write = (text: string, id = 'acme/1') => node.execute('ticket', id, { type: 'Open', data: { text } })

t.test('idle streams end', { timeout: 120_000 }, async t => {
  const { follow, advance, visitor } = await serveUsers(t, node)
  await write('early')
  const streams = [await follow(watch, { as }), await follow(events, { as })]
  for (const stream of streams) await stream.until(/early/)
  const lines = new TransformStream()
  const line = { type: 'ticket', id: 'acme/2', command: 'Open' }
  void lines.writable.getWriter().write(Buffer.from(`${JSON.stringify(line)}\n`))
  const batch = await visitor.fetch('/v1/batch', {
    method: 'POST',
    headers: { authorization: `Bearer ${as}`, 'content-type': 'application/x-ndjson' },
    body: lines.readable,
    signal: AbortSignal.timeout(60_000),
  })
  await advance(60_000)
  for (const stream of streams) t.match(await stream.until('end'), expired)
  t.match(await batch.text(), expired)
})

t.test('nothing is sent between the expiry and the next check', { timeout: 120_000 }, async t => {
  const { follow, advance } = await serveUsers(t, node)
  await write('early')
  const streams = [await follow(watch, { as }), await follow(events, { as })]
  for (const stream of streams) await stream.until(/early/)
  await advance(60_000)
  await write('too-late')
  for (const stream of streams) {
    const text = await stream.until('end')
    t.match(text, expired)
    t.notMatch(text, 'too-late')
  }
})

t.test('a command that is under way gets its outcome', { timeout: 120_000 }, async t => {
  const { send, follow, advance } = await serveUsers(t, node)
  // This stream ends at its next check, which shows that the command has had one too, if it has any.
  const stream = await follow(watch, { as })
  node.before(async () => {
    const later = await follow(events, { as })
    await advance(60_000)
    await Promise.all([stream.until('end'), later.until('end')])
  })
  t.teardown(() => node.before(() => {}))
  t.match(await send(as, 'ticket/acme/3', 'Open'), { status: 200, json: { type: 'accepted' } })
})

t.test("the heartbeat of a user's event stream has no cursor", { timeout: 120_000 }, async t => {
  const { follow } = await serveUsers(t, node)
  const [user, server] = [await follow(events, { as }), await follow(events, { as: 'master' })]
  for (let number = 0; number < 8; number += 1) await write('', `globex-${number}/1`)
  await write('', 'acme/other')
  t.match(await server.until(/event: place/), 'event: place')
  t.notMatch(await user.until(/^:\n\n/m), 'event: place')
  for (const stream of [user, server]) stream.close()
})
