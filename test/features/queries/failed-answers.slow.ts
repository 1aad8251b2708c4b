// An answer that fails is reported in the log and in `status`, although its query keeps up with its events.
import t from 'tap'
import { z } from 'zod'
import type { GlynNode } from '../../../src/api/glyn-node.ts'
import { GlynError } from '../../../src/core/errors.ts'
import { silentLog } from '../../../src/core/log.ts'
import { defineAnswer, defineQuery } from '../../../src/readers/query/define-query.ts'
import { FailedAnswers } from '../../../src/readers/query/host/failed-answers.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const portal = defineQuery({
  name: 'portal',
  init: db => void db.exec('create table if not exists invoices (cents integer)'),
  handle() {},
  answer: {
    overview: db => db.prepare('select due_date from invoices').all(),
    customer(_, { id }) {
      if (id === 'nobody') throw new GlynError('ENTITY_NOT_FOUND', 'no such customer')
      if (typeof id !== 'string') throw new Error(`the id is ${id}`)
      return id
    },
    checked: defineAnswer({ parameters: z.object({ id: z.string() }), answer: () => null }),
    hangs: () => new Promise(() => {}),
  },
})
const options = { queries: [portal], partitions: 2 }

const ask = (node: GlynNode, question: string, parameters = {}) =>
  node.query('portal', question, parameters).catch(({ code }) => code)
const failedOn = async (node: GlynNode) => (await node.queries.list())[0]?.failedAnswers

t.test('broken SQL is logged once, and is a problem on every node until it has not failed for a while', t =>
  onVirtualTime(t, async world => {
    const a = await world.start('a', options)
    const b = await world.start('b', options)
    for (let call = 0; call < 30; call += 1) t.equal(await ask(a, 'overview'), 'QUERY_FAILED')
    t.match(await failedOn(a), [
      { question: 'overview', state: 'failing', failures: 30, lastError: { stack: /failed-answers\.slow/ } },
    ])
    t.equal(await failedOn(b), undefined)
    const logged = world.logs.filter(line => line.includes('the answer to overview failed: no such column'))
    t.equal(logged.length, 1)
    await world.advance(2000)
    for (const node of [a, b])
      t.match((await node.status()).problems.join('\n'), /portal fails to answer overview: no such column/)
    await world.stop('b')
    await world.advance(15 * 60_000)
    t.match(await failedOn(a), [{ state: 'recovered', failures: 30 }])
    t.notMatch((await a.status()).problems.join('\n'), /overview/)
  }),
)

t.test('one failure among many answers is only a note, and the mistakes of callers do not count', t =>
  onVirtualTime(t, async world => {
    const a = await world.start('a', options)
    t.equal(await ask(a, 'customer', { id: 'nobody' }), 'ENTITY_NOT_FOUND')
    t.equal(await ask(a, 'checked'), 'INVALID_ARGUMENT')
    t.equal(await ask(a, 'other'), 'UNKNOWN_QUESTION')
    t.equal(await failedOn(a), undefined)

    await ask(a, 'customer')
    for (let call = 0; call < 10; call += 1) await ask(a, 'customer', { id: 'ann' })
    const { problems, notes } = await a.status()
    t.same(problems, [])
    t.match(notes?.join('\n'), /portal occasionally fails to answer customer: the id is undefined/)
    await ask(a, 'customer')
    t.match(await failedOn(a), [{ state: 'failing', failures: 2 }])
  }),
)

t.test('the failures and the successes of live queries count', t =>
  onVirtualTime(t, async world => {
    const a = await world.start('a', options)
    const first = async (parameters: { readonly id?: string }) => {
      for await (const update of a.watch('portal', 'customer', parameters)) return update
    }
    await t.rejects(first({}), { code: 'QUERY_FAILED' })
    t.match(await failedOn(a), [{ question: 'customer', state: 'failing', failures: 1 }])
    for (let call = 0; call < 10; call += 1) await first({ id: `c-${call}` })
    t.match(await failedOn(a), [{ state: 'occasional', failures: 1 }])
  }),
)

t.test('an answer that hangs counts, even if its caller has given up', t =>
  onVirtualTime(t, async world => {
    const a = await world.start('a', options)
    await t.rejects(a.query('portal', 'hangs', {}, { timeoutMs: 100 }), { code: 'TIMEOUT' })
    t.equal(await failedOn(a), undefined, 'a short timeout is no fault of the answer')
    await world.advance(11_000)
    t.match(await failedOn(a), [
      { question: 'hangs', state: 'failing', lastError: { message: /did not return within/ } },
    ])
  }),
)

t.test('a new version of the query starts without the verdict on the old one', t =>
  onVirtualTime(t, async world => {
    const version = () => ({ label: () => 'query portal', fields: () => ({}) })
    const [old, next] = [version(), version()]
    const failed = new FailedAnswers({ clock: world.clock, log: silentLog })
    failed.record(old, 'overview', { message: 'no such column', stack: null })
    t.match(failed.status(old), [{ state: 'failing', failures: 1 }])
    t.match(failed.status(next), [{ state: 'recovered', failures: 1 }])
  }),
)
