// A trace goes from the caller through the node that is asked, the leader, the event, handlers and what they send; queries link to it.
// The SDK here is the smallest that there can be: what it would export is in a list.
// Runs in its own process: the product keeps the first tracer that it finds.
import { AsyncLocalStorage } from 'node:async_hooks'
import { type Context, context, ROOT_CONTEXT, type Span, type SpanOptions, trace } from '@opentelemetry/api'
import t from 'tap'
import { connect, defineActivity, defineHandler, defineRoute, type GlynNode, send } from '../../src/index.ts'
import { createTestCluster } from '../../src/testing/index.ts'
import { add, createPlace } from '../readers/reactions/on-a-node.ts'
import { startShop, stock, workflow } from '../readers/workflow/shop.ts'
import { counter } from '../support/counter.ts'
import { eventually } from '../support/eventually.ts'
import { bearer, withToken } from '../support/http-token.ts'

t.setTimeout(300_000)

interface Recorded {
  readonly name: string
  readonly traceId: string
  readonly spanId: string
  readonly parent: string | undefined
  readonly links: readonly (string | undefined)[]
  /** Its attributes, statuses and exceptions. */
  readonly details: unknown[]
  isEnded: boolean
}

const spans: Recorded[] = []

/** The product keeps the first context manager that it finds, so all of them share this. */
const storage = new AsyncLocalStorage<Context>()

function registerSdk(): void {
  context.setGlobalContextManager({
    active: () => storage.getStore() ?? ROOT_CONTEXT,
    with: (given, act, self, ...args) => storage.run(given, () => act.apply(self as never, args)),
    bind: (_given, target) => target,
    enable() {
      return this
    },
    disable() {
      return this
    },
  })
  const hex = (length: number, value: number): string => value.toString(16).padStart(length, '0')
  const startSpan = (name: string, options: SpanOptions = {}, given = context.active()): Span => {
    const parent = options.root === true ? undefined : trace.getSpanContext(given)
    const spanId = hex(16, spans.length + 1)
    const traceId = parent?.traceId ?? hex(32, spans.length + 1)
    const links = (options.links ?? []).map(link => link.context.traceId)
    const details: unknown[] = [options.attributes]
    const recorded = { name, traceId, spanId, parent: parent?.spanId, links, details, isEnded: false }
    spans.push(recorded)
    return {
      spanContext: () => ({ traceId, spanId, traceFlags: 1 }),
      setAttribute: () => {},
      setStatus: status => details.push(status),
      recordException: error => details.push(String(error)),
      end() {
        recorded.isEnded = true
      },
    } as unknown as Span
  }
  trace.setGlobalTracerProvider({
    getTracer: () => ({ startSpan, startActiveSpan: () => undefined as never }),
  })
}

t.test('without an SDK the traceparent of a caller goes on as it came', async t => {
  const place = createPlace(t)
  const node = await place.start({ http: { port: 0, ...withToken }, partitions: 1 })
  const post = async (id: string, traceparent: string, metadata = {}) => {
    const response = await fetch(`${node.http}/v1/aggregates/counter/${id}/commands`, {
      method: 'POST',
      headers: { ...bearer, 'content-type': 'application/json', traceparent },
      body: JSON.stringify({ command: 'Add', data: { by: 1 }, metadata }),
    })
    const { events } = (await response.json()) as { events: { metadata: object }[] }
    return events[0]?.metadata
  }
  const traceparent = `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`
  t.strictSame(await post('a', traceparent), { traceparent })
  t.strictSame(await post('b', traceparent, { traceparent: 'own' }), { traceparent: 'own' })
  t.strictSame(await post('c', 'nonsense'), {})
})

t.test('with an SDK each step is a span, even if the SDK has an older copy of the API', async t => {
  registerSdk()
  const key = Symbol.for('opentelemetry.js.api.1')
  const registered = globalThis[key]
  globalThis[key] = { ...registered, version: '1.0.0' }
  t.teardown(() => {
    trace.disable()
    context.disable()
  })
  const place = createPlace(t)
  place.write({ 'queries/seen.ts': `export default { name: 'seen', handle() {} }` })
  let node: GlynNode | undefined
  const handler = defineHandler({
    name: 'answers',
    async handle(event) {
      if (event.aggregate.id === 'first')
        await node?.execute('counter', 'second', { type: 'Add', data: { by: 1 } })
    },
  })
  node = await place.start({ partitions: 1, handlers: [handler] })
  await add(node, 'first')
  const find = (name: string) => spans.filter(span => span.name === name)
  await eventually(
    () => find('decide Add').length === 2 && find('handle answers').length === 2,
    'all are done',
  )
  const [execute, executeAgain] = find('execute Add')
  const [decide, decideAgain] = find('decide Add')
  const [handle] = find('handle answers')
  t.match(execute, { parent: undefined })
  t.equal(decide?.parent, execute?.spanId)
  t.equal(handle?.parent, decide?.spanId, 'the event leads to its handler')
  t.equal(executeAgain?.parent, handle?.spanId, 'what the handler sends belongs to it')
  t.equal(decideAgain?.parent, executeAgain?.spanId)
  await eventually(() => find('query seen').length > 0, 'the query has a span')
  const [batch] = find('query seen')
  t.equal(batch?.parent, undefined)
  t.strictSame(new Set(batch?.links), new Set([execute?.traceId]), 'it links')
  t.not(batch?.traceId, execute?.traceId, 'and is a trace of its own')
  await eventually(() => spans.every(({ isEnded }) => isEnded), 'all have ended')

  await node.close()
  const charge = defineActivity({
    name: 'charge',
    handle: ({ aggregate }) =>
      aggregate.id === 'paid' ? send('counter', 'charged', { type: 'Add', data: { by: 1 } }) : [],
  })
  node = await place.start({ partitions: 1, handlers: [charge] })
  await add(node, 'paid')
  await eventually(() => find('decide Add').length === 4, 'the command of the activity is decided')
  const [, , paid, charged] = find('decide Add')
  const [call] = find('handle charge')
  t.equal(call?.parent, paid?.spanId, 'the event leads to the call of an activity')
  const [recorded] = find('decide Record')
  t.equal(recorded?.parent, call?.spanId, 'the call to the recording of its result')
  t.equal(charged?.parent, recorded?.spanId, 'and that to its command')

  await node.close()
  node = await place.start({ partitions: 1, http: { port: 0, ...withToken } })
  const client = await connect(node.http ?? '', withToken)
  t.teardown(() => client.close())
  // From here on, this test uses the API itself.
  globalThis[key] = registered
  const callers = ['one', 'two', 'three'].map(name => trace.getTracer('app').startSpan(name))
  await Promise.all(
    callers.map((span, index) =>
      context.with(trace.setSpan(ROOT_CONTEXT, span), () =>
        client.execute('counter', `batched-${index}`, { type: 'Add', data: { by: 1 } }),
      ),
    ),
  )
  t.strictSame(
    find('execute Add')
      .slice(-3)
      .map(({ parent }) => parent),
    callers.map(span => span.spanContext().spanId),
    'each command of a batch belongs to the span of its caller',
  )
})

t.test('a request to a route is a span, whose trace a visitor cannot choose', async t => {
  const add = defineRoute({
    path: '/add/:id',
    access: 'anyone',
    handle: async (_request, { params, asApplication }) =>
      Response.json(await asApplication.execute('counter', params.id, { type: 'Add', data: { by: 1 } })),
  })
  await using cluster = await createTestCluster({ aggregates: [counter], routes: { add } })
  const visitors = 'f'.repeat(32)
  await (
    await cluster.fetch('/add/1', { headers: { traceparent: `00-${visitors}-${'1'.repeat(16)}-01` } })
  ).json()
  const route = spans.findLast(({ name }) => name === 'route add')
  t.match(route, { isEnded: true, parent: undefined })
  t.not(route?.traceId, visitors)
  t.match(
    spans.findLast(({ name }) => name === 'execute Add'),
    { parent: route?.spanId },
  )
})

t.test("each attempt at a step is a span in the trace of its run's start, without personal data", async t => {
  registerSdk()
  const active: (string | undefined)[] = []
  const { emit, endOf } = await startShop(
    t,
    workflow(async ({ data }, flow) => {
      await flow.waitFor('Paid', { timeout: '1d' })
      await flow.step(`mail ${data.to}`, async ({ attempt }) => {
        await null
        active.push(trace.getActiveSpan()?.spanContext().spanId)
        if (attempt === 1) throw new Error(`no mailbox for ${data.to}`)
      })
      await flow.send(stock, 'pen', { type: 'Reserve' })
    }),
  )
  await emit('Placed', 'o1', { to: 'anna@example.com' })
  await emit('Paid')
  await endOf()
  const { traceId } = spans.findLast(({ name }) => name === 'execute Placed')
  const steps = spans.filter(({ name }) => name === 'step fulfil mail')
  const attributes = attempt => ({ 'glyn.workflow': 'fulfil', 'glyn.run.id': 'o1', 'glyn.attempt': attempt })
  t.match(steps, [
    { traceId, isEnded: true, details: [attributes(1), { code: 2 }] },
    { traceId, isEnded: true, details: [attributes(2)] },
  ])
  t.strictSame(
    active,
    steps.map(({ spanId }) => spanId),
  )
  t.equal(spans.findLast(({ name }) => name === 'decide Reserve')?.traceId, traceId)
  t.notMatch(JSON.stringify(spans), 'anna')
})
