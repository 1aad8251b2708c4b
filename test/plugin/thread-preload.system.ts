// The threads of user code load the module of --thread-preload. Its SDK sees their spans and errors, under the right trace.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { eventually } from '../support/eventually.ts'
import { executable } from '../support/executable.ts'
import { bearer, tokenVariables } from '../support/http-token.ts'
import { withoutTapHooks } from '../support/without-tap-hooks.ts'
import { writeProject } from '../support/write-project.ts'

t.setTimeout(600_000)

const traceId = 'a'.repeat(32)
const headers = {
  ...bearer,
  'content-type': 'application/json',
  traceparent: `00-${traceId}-${'b'.repeat(16)}-01`,
}

/** The smallest SDK. It buffers spans and errors, and writes them to the file `sent` only when it is flushed. */
const telemetry = `
  import { AsyncLocalStorage } from 'node:async_hooks'
  import { appendFileSync } from 'node:fs'
  import { createRequire } from 'node:module'
  const { context, trace, ROOT_CONTEXT } = createRequire(${JSON.stringify(import.meta.url)})('@opentelemetry/api')
  const [spans, errors] = [[], []]
  const send = lines => appendFileSync('sent', lines.splice(0).join(''))
  const storage = new AsyncLocalStorage()
  context.setGlobalContextManager({ active: () => storage.getStore() ?? ROOT_CONTEXT, with: (given, act) => storage.run(given, act) })
  function startSpan(name, options, given = context.active()) {
    const span = trace.wrapSpanContext({ traceId: 'c'.repeat(32), ...trace.getSpanContext(given), spanId: 'd'.repeat(16), traceFlags: 1 })
    span.end = () => spans.push(name + ' in ' + span.spanContext().traceId + '\\n')
    span.recordException = error => spans.push(name + ' recorded ' + error.message + '\\n')
    return span
  }
  trace.setGlobalTracerProvider({ getTracer: () => ({ startSpan }), forceFlush: async () => send(spans) })
  globalThis.tracer = trace.getTracer('app')
  export const onError = error => errors.push(error.message + ' in ' + trace.getActiveSpan()?.spanContext().traceId + '\\n')
  export const flush = async () => send(errors)`

/** Its first line fails unless the preload came first. */
const failing = (name: string, definition: string) => `
  const { startSpan } = tracer
  async function work() {
    await null
    startSpan('span of ${name}').end()
    throw new Error('error of ${name}')
  }
  export default ${definition}`

const files = {
  'telemetry.js': telemetry,
  'config/aggregates/note.js': `export default { type: 'note', emptyState: {}, handle: () => ({ type: 'Added', data: {} }), apply: state => state }`,
  'config/handlers/mail.js': failing(
    'handler',
    `{ name: 'mail', startFrom: 'beginning', onError: 'park', attempts: 1, handle: work }`,
  ),
  'config/handlers/charge.js': `import { defineActivity } from 'glyn-node'${failing('activity', `defineActivity({ name: 'charge', startFrom: 'beginning', filter: { aggregateTypes: ['note'] }, handle: work })`)}`,
  'config/processes/settle.js': `import { defineWorkflow } from 'glyn-node'${failing('step', `defineWorkflow({ name: 'settle', startFrom: 'beginning', filter: { aggregateTypes: ['note'] }, startOn: 'Added', run: (_, flow) => flow.step('pay', work) })`)}`,
  'config/routes/hook.js': failing('route', `{ path: '/hook', access: 'anyone', handle: work }`),
  'config/queries/notes.js': `export default { name: 'notes', handle() { throw new Error('error of query') } }`,
}

function start(t, project: Record<string, string>, flags: readonly string[] = []) {
  const cwd = writeProject(t, project)
  const args = ['start', '--topic=t', '--partitions=1', '--json', '--thread-preload=telemetry.js', ...flags]
  const preload = project['telemetry.js'] === telemetry ? ['--import', './telemetry.js'] : []
  const child = spawn(...withoutTapHooks(process.execPath, [...preload, executable, ...args]), {
    cwd,
    env: { ...process.env, ...tokenVariables },
  })
  const exited = once(child, 'close')
  t.teardown(() => child.kill('SIGKILL') && exited)
  let text = ''
  for (const stream of [child.stdout, child.stderr]) stream.on('data', part => (text += part))
  const output = () => text
  const printed = (...parts: string[]) =>
    eventually(() => parts.every(part => text.includes(part)), output, 180_000)
  return { cwd, exited, output, printed, stop: () => child.kill() && exited }
}

for (const flags of [[], ['--shared-threads=1']])
  t.test(`spans and errors have the trace of their cause, and a stop flushes them ${flags}`, async t => {
    const node = start(t, files, ['--http=127.0.0.1:0', '--web=127.0.0.1:0', ...flags])
    await node.printed('"event":"ready"')
    const { http, web } = JSON.parse(/^.*"event":"ready".*$/m.exec(node.output())[0])
    const command = { method: 'POST', headers, body: '{"command":"Add"}' }
    t.equal((await fetch(`${http}/v1/aggregates/note/a/commands`, command)).status, 200)
    await eventually(async () => (await fetch(`${web}/hook`)).status === 500, node.output)
    await node.printed('error of handler', 'error of activity', 'error of step', 'error of query')
    t.strictSame(await node.stop(), [0, null])
    const sent = readFileSync(join(node.cwd, 'sent'), 'utf8')
    // A request of the public listener starts a new trace.
    for (const [name, id] of Object.entries({
      handler: traceId,
      activity: traceId,
      step: traceId,
      route: 'c'.repeat(32),
    }))
      for (const what of ['span', 'error']) t.match(sent, `${what} of ${name} in ${id}\n`)
    t.match(sent, 'error of query')
    t.match(sent, `handle mail in ${traceId}\n`, 'the main thread is flushed too')
    t.match(sent, 'handle mail recorded error of handler\n')
  })

const query = {
  'config/queries/notes.js': `console.log('the query has loaded'); export default { name: 'notes', handle() {} }`,
}

t.test('a preload that is missing or fails is reported', async t => {
  const missing = start(t, query)
  t.strictSame(await missing.exited, [2, null])
  t.match(missing.output(), /threadPreload is .*telemetry\.js.*the path of a module that exists/)
  const broken = start(t, { ...query, 'telemetry.js': "throw new Error('no key')" })
  await broken.printed('telemetry.js failed: no key (telemetry.js:1)')
  t.notMatch(broken.output(), 'the query has loaded')
})

t.test('a flush that hangs does not hold up the stop', async t => {
  const node = start(t, { ...query, 'telemetry.js': 'export const flush = () => new Promise(() => {})' })
  await node.printed('"event":"ready"', 'the query has loaded')
  t.strictSame(await node.stop(), [0, null])
  t.match(node.output(), 'some telemetry could not be sent: it took more than 2000 ms')
})
