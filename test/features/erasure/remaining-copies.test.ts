// The report of `forget` must name every reader that may keep a subject's data, also one that is in trouble.
import t from 'tap'
import { GlynError } from '../../../src/core/errors.ts'
import { listLocalRemainingCopies } from '../../../src/features/erasure/remaining-copies.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { viewOver } from '../../support/reader-stubs.ts'

const copiesWith = (sources: Parameters<typeof viewOver>[0]): Promise<string[]> =>
  listLocalRemainingCopies({
    clock: createManualClock(),
    timeoutMs: 5000,
    aggregates: [{ type: 'customer', id: '1' }],
    early: [{ type: 'customer', id: '1' }],
    ended: async () => [],
    carries: () => false,
    readers: viewOver(sources),
    plainReasons: () => [],
  })
const running = (name: string, parked = 0) => ({ name, state: 'running', parked, held: 0 })

t.test('a query that cannot list its parked entries is named, and hides no other copy', async t => {
  const queries = {
    status: () => [running('busy', 1), running('list')],
    reads: () => ['busy', 'list'].map(name => ({ name, form: 'definition', filter: {} })),
    async ask(_name: string, _question: string, _parameters: object, { timeoutMs }: { timeoutMs: number }) {
      throw new GlynError('TIMEOUT', `no answer within ${timeoutMs} ms`)
    },
  }
  t.match(await copiesWith({ queries }), [
    /^query busy has parked entries and cannot list them \(no answer within 2500 ms\)/,
    /^read models of list: .*each query receives/,
    /^logs, traces/,
  ])
})

t.test('a version that is being built is reported by its own filter', async t => {
  const copiesOf = (filter: object, next: object): Promise<string[]> =>
    copiesWith({
      queries: {
        status: () => [running('list')],
        reads: () => [
          { name: 'list', form: 'definition', filter, next: { form: 'definition', filter: next } },
        ],
      },
    })
  const orders = { aggregateTypes: ['order'] }
  const withoutForgotten = { eventTypes: ['Registered'] }
  t.match(
    await copiesOf(orders, {}),
    [/^read models of list: .*each query receives/, /^logs, traces/],
    'only the new version reads customers',
  )
  t.match(await copiesOf(orders, withoutForgotten), [/^logs, traces/], 'its record of keys covers it')
  t.match(await copiesOf(orders, orders), [/^logs, traces/], 'neither reads customers')
})

t.test('a handler whose file does not load is named', async t => {
  t.match(await copiesWith({ reactions: { unloadedFiles: () => ['handlers/mail.js'] } }), [
    /^handlers\/mail\.js has not loaded/,
    /^logs, traces/,
  ])
})
