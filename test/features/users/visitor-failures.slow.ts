// The parameters of a visitor can make an answer without a schema throw. That is a note, and no failed health check.
import t, { type Test } from 'tap'
import { z } from 'zod'
import { defineQuery } from '../../../src/index.ts'
import { startMemoryNode } from '../../support/memory-node.ts'
import { serveUsers } from './served-users.ts'

const trim = (_db, { id }) => id.trim()
const shop = defineQuery({
  name: 'shop',
  handle() {},
  answer: {
    open: trim,
    checked: { parameters: z.object({}), answer: trim },
    length: {
      parameters: z.object({ id: z.string() }).transform(({ id }) => id),
      answer: (_db, id) => id.length,
    },
  },
})

async function serve(t: Test) {
  const node = await startMemoryNode(t, { queries: [shop] })
  const served = await serveUsers(t, node, {
    protocol: 'HTTP/1.1',
    public: allow =>
      Object.keys(shop.answer).map(question => allow.query(shop, question, { id: allow.anyValue })),
  })
  return { node, ...served }
}

t.test('a question or a watch of a visitor causes a note, and another caller a problem', async t => {
  const { node, ask, follow } = await serve(t)
  for (let count = 0; count < 3; count += 1) t.match(await ask('GET /v1/queries/shop/open'), { status: 500 })
  const watch = await follow('GET /v1/watch/shop/open')
  await watch.until(/QUERY_FAILED/)
  watch.close()
  const noted = await node.status()
  t.strictSame(noted.problems, [])
  const index = noted.notes.findIndex(note =>
    note.startsWith('query shop fails to answer open for some visitors'),
  )
  t.match(noted.notes[index], 'give it a schema')
  t.equal(noted.noteDetails[index].needsAction, false, 'a stranger raises no alert')
  t.match(noted.queries[0].failedAnswers, [{ state: 'occasional', failures: 4, isOfVisitors: true }])

  await t.rejects(node.query('shop', 'open', { id: 1 }), { code: 'QUERY_FAILED' })
  await ask('GET /v1/queries/shop/open')
  t.match((await node.status()).problems, ['query shop fails to answer open: id.trim is not a function'])
})

t.test('an exception behind a schema is a problem, also for a visitor', async t => {
  const { node, ask } = await serve(t)
  await ask('GET /v1/queries/shop/checked')
  t.match((await node.status()).problems, ['query shop fails to answer checked'])
})

t.test('a schema may turn the parameters of a visitor into any value', async t => {
  const { ask } = await serve(t)
  t.match(await ask('GET /v1/queries/shop/length?id=abc'), { status: 200, json: 3 })
})
