// A thread is ended at the worst moment. Each case has a process of its own: where it goes wrong, that one aborts.
import { execFile } from 'node:child_process'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t, { type Test } from 'tap'
import { threadKinds } from './run-plugin.ts'

const urlOf = (path: string) => JSON.stringify(new URL(`../../src/${path}`, import.meta.url).href)
const sqlite = createRequire(import.meta.url).resolve('better-sqlite3')
const addon = createRequire(sqlite)('./binding.js').getPrebuildPath()

/**
 * The plugin calls `halt()`, which returns when `end` has been done to its thread, and `reach(n)` on its way. Resolves to the last such
 * number, and rejects when the process does not end well.
 */
async function reached(t: Test, given: { kind: keyof typeof threadKinds; plugin: string; end?: string }) {
  const directory = t.testdir({
    plugins: {
      'plugin.mjs': `
        import { getEnvironmentData } from 'node:worker_threads'
        const shared = getEnvironmentData('shared')
        const reach = number => Atomics.store(shared, 1, number)
        function halt() {
          console.log('halted')
          Atomics.wait(shared, 0, 0)
        }
        ${given.plugin}
        for (;;);`,
    },
    'host.mjs': `
      import { setEnvironmentData } from 'node:worker_threads'
      import { listPluginFiles } from ${urlOf('plugin/plugin-files.ts')}
      import { startThread } from ${urlOf('plugin/start-thread.ts')}
      const shared = new Int32Array(new SharedArrayBuffer(8))
      setEnvironmentData('shared', shared)
      const goOn = () => {
        Atomics.store(shared, 0, 1)
        Atomics.notify(shared, 0)
      }
      const tell = () => console.log(Atomics.load(shared, 1))
      const { files } = await listPluginFiles(process.argv[2])
      const limits = { loadMsMax: 60_000, memoryMbMax: 512 }
      const thread = startThread({ ...${JSON.stringify(threadKinds[given.kind])}, plugin: files[0], limits }, {
        onMessage(message) { throw new Error(JSON.stringify(message)) },
        onOutput() { ${given.end ?? 'thread.terminate(); goOn()'} },
        onExit: tell,
      })`,
  })
  const program = [join(directory, 'host.mjs'), join(directory, 'plugins')]
  const { stdout } = await promisify(execFile)(process.execPath, program, { timeout: 120_000 })
  return Number(stdout)
}

// The addon puts its classes into this object one by one: the setter runs in the middle of that.
const loadAddon = (inside: string) =>
  `process.dlopen({ exports: { set Database(_) { ${inside} } } }, ${JSON.stringify(addon)})`

for (const kind of ['query', 'handler'] as const) {
  t.test(`${kind}: an addon that is being loaded is loaded to its end`, async t => {
    t.equal(await reached(t, { kind, plugin: loadAddon('halt(); reach(1)') }), 1)
  })
}

t.test('also when the process exits', async t => {
  // The first listener lets the thread go on, and it has a long way to go.
  const end = `process.prependListener('exit', goOn).on('exit', tell).exit(0)`
  const plugin = loadAddon('halt(); Atomics.wait(shared, 0, 1, 100); reach(1)')
  t.equal(await reached(t, { kind: 'query', plugin, end }), 1)
})

t.test('a thread that is to end begins to load no other one', async t => {
  // Its host is busy, and ends it a moment later.
  const end = 'thread.terminate(); goOn(); Atomics.wait(shared, 0, 1, 200)'
  const plugin = `${loadAddon('halt(); reach(1)')}; ${loadAddon('reach(2)')}`
  t.equal(await reached(t, { kind: 'query', plugin, end }), 1)
})

for (const read of ['get()', 'all()', 'iterate().next()']) {
  t.test(`an expanded row is made to its end: ${read}`, async t => {
    const plugin = `
      const { default: Sqlite } = await import(${JSON.stringify(sqlite)})
      const db = new Sqlite(':memory:')
      // The addon calls this setter while it builds the row.
      Object.defineProperty(Object.prototype, 'halting', { set() { halt(); reach(1) } })
      db.prepare('select 1 as halting, 2').expand().${read}`
    t.equal(await reached(t, { kind: 'query', plugin }), 1)
  })
}

t.test('anywhere else it is ended at once', async t => {
  const plugin = `${loadAddon('reach(1)')}; halt(); reach(2)`
  t.equal(await reached(t, { kind: 'query', plugin, end: 'thread.terminate()' }), 1)
})
