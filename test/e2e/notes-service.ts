// A small application on a test machine, with a client that remembers what was acknowledged.
import assert from 'node:assert/strict'
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { createControlClient } from '../../src/client/control-client.ts'
import { createSwarmKey } from '../../src/platform/swarm-key.ts'
import { eventually } from '../support/eventually.ts'
import { createMachine, type Needs, type Running } from './test-machine.ts'

const timeoutMs = 120_000

const aggregate = `
  const hoard = []
  export default {
    type: 'note', emptyState: {}, apply: state => state,
    handle(state, { data: { events = 1, hoardMb = 0, text } }) {
      hoard.push(Buffer.alloc(hoardMb * 2 ** 20, 1))
      return Array.from({ length: events }, () => ({ type: 'Added', data: { text } }))
    },
  }`

/** `onError` makes any blame permanent. The query waits in its code while the file `hold` exists. */
const query = (version: number, { init = '', handle = '' } = {}) => `
  import { existsSync, openSync, closeSync, renameSync } from 'node:fs'
  function wait() {
    if (existsSync('hold')) renameSync('hold', 'held')
    while (existsSync('held')) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10)
  }
  export default {
    name: 'notes', onError: 'stop',
    init(db) {
      if (!db.name.endsWith('.next.db') && !db.memory) wait()
      db.exec('create table if not exists notes (id text, cache integer); create table if not exists ballast (bytes blob)')
      ${init}
    },
    handle(id, events, { db }) {
      wait()
      closeSync(openSync('/dev/null'))
      db.prepare('insert into notes select ?, cache_size from pragma_cache_size').run(id)
      ${handle}
    },
    answer: {
      all: db => ({ version: ${version}, ids: db.prepare('select id from notes').pluck().all() }),
      cacheKb: db => db.prepare('select max(-cache) from notes').pluck().get(),
    },
  }`

export type Service = Awaited<ReturnType<typeof createService>>

export async function createService(t, needs: Needs & { readonly flags?: string }, cache: string) {
  const machine = await createMachine(t, needs, cache)
  const write = (name: string, text: string | Uint8Array) => writeFileSync(machine.path(name), text)
  write('package.json', '{ "type": "module" }')
  write('swarm.key', createSwarmKey())
  write('config/aggregates/note.js', aggregate)
  write('config/queries/notes.js', query(0))
  const connect = () => createControlClient({ socketPath: machine.path('volume/data/control.sock') })
  const acknowledged: string[] = []
  let lastId = 0
  let version = 0
  const until = (claim: () => boolean | Promise<boolean>, what: string) =>
    eventually(claim, () => `${what}\n${service.node.output}`, timeoutMs)

  const service = {
    ...machine,
    until,
    node: undefined as Running,
    client: connect(),
    /** A program that starts the next processes, such as `prlimit`. */
    through: '',
    launch() {
      service.node = machine.run(
        `start --json --topic t --partitions 1 --data-dir volume/data ${needs.flags ?? ''}`,
        service.through,
      )
    },
    isReady: () => service.node.output.includes('"event":"ready"'),
    /** Rejects as soon as the node has ended. */
    async add(data = {}) {
      const id = `n${++lastId}`
      const ended = new AbortController()
      const abort = () => ended.abort()
      const { child } = service.node
      child.once('close', abort)
      const options = { timeoutMs, signal: ended.signal }
      const outcome = await service.client
        .execute('note', id, { type: 'Add', data }, options)
        .finally(() => child.off('close', abort))
      assert.equal(outcome.type, 'accepted')
      acknowledged.push(id)
    },
    ask: (question: string) => service.client.query('notes', question, {}, { after: 'now', timeoutMs }),
    problems: async () => (await service.client.status({ timeoutMs })).problems.join('\n'),
    changeQuery: (code?: Parameters<typeof query>[1]) =>
      write('config/queries/notes.js', query(++version, code)),
    /** Runs `then` while the query is inside the code that `begin` makes it run. */
    async whileHeld(begin: () => unknown, then: () => unknown) {
      write('hold', '')
      await begin()
      await until(() => existsSync(machine.path('held')), 'the query is held')
      await then()
      rmSync(machine.path('held'))
    },
    /** Starts the node if it has ended. Asserts that it accepts a command, and that the newest query has each event once. */
    async assertWorks() {
      if (service.node === undefined || service.node.end !== undefined) service.launch()
      await until(() => service.isReady() || service.node.end !== undefined, 'the node is ready')
      assert.equal(service.node.end, undefined, service.node.output)
      await service.add()
      // This opens the connections that the client needs while the node can accept none.
      await Promise.all([1, 2, 3].map(service.problems))
      await until(async () => {
        await sleep(200)
        const [{ state }] = (await service.client.status({ timeoutMs })).queries
        return state === 'running' && (await service.ask('all')).version === version
      }, 'the newest query answers')
      const { ids } = await service.ask('all')
      assert.deepEqual(ids.filter(id => acknowledged.includes(id)).sort(), acknowledged.toSorted())
    },
  }
  t.teardown(() => service.client.close())
  return service
}
