import t from 'tap'
import { BodySender, largeBuffersOf } from '../../../src/features/routes/body-channel.ts'

t.test('a batch hands over its large chunks, and the route keeps its own buffer', async t => {
  const batch = []
  const sender = new BodySender(1, message => batch.push(message))
  const page = Buffer.alloc(70_000, 'page')
  await sender.write(page)
  await sender.write(page)
  batch.push({ type: 'end', id: 1 })
  const received = structuredClone(batch, { transfer: largeBuffersOf(batch) })
  const chunksOf = messages => messages.slice(0, -1).map(({ bytes }) => bytes)
  t.same(
    chunksOf(batch).map(({ length }) => length),
    [0, 4464, 0, 4464],
  )
  t.ok(page.equals(Buffer.alloc(70_000, 'page')))
  t.ok(Buffer.concat(chunksOf(received)).equals(Buffer.concat([page, page])))
})
