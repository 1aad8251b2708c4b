// Measures the CPU time of commands that call `group.execute`. With `--against`, a node of each checkout takes turns at
// the command with one call. The client combines commands, so that HTTP hides little of their cost.
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from '../src/client/connect.ts'
import { withToken } from '../test/support/http-token.ts'
import { measure } from './measure.ts'
import { startChildNode, usageOf } from './nodes.ts'
import { inMicros, median, plain, row } from './report/figures.ts'
import { runPart } from './run-part.ts'

const inFlight = 32
const files = {
  room: `export default { type: 'room', grouped: true, emptyState: { count: 0 },
    handle: (_state, { data }) => ({ type: 'Taken', data }), apply: ({ count }) => ({ count: count + 1 }) }`,
  booking: `export default { type: 'booking', grouped: true, emptyState: {}, apply: state => state,
    handle(_state, { data }, { id, group }) {
      for (let room = 0; room < data.rooms; room += 1) group.execute('room', id + '/' + room, { type: 'Take', data: { by: id } })
      return { type: 'Booked', data }
    } }`,
}

await runPart(async ({ folder, otherPackage, accounts, compileMs, durationMs, samples }, cleanUp) => {
  const config = join(folder, 'config')
  mkdirSync(join(config, 'aggregates'), { recursive: true })
  for (const [name, source] of Object.entries(files))
    writeFileSync(join(config, `aggregates/${name}.mjs`), source)

  /** Returns a function that sends commands for a while, and returns the node's CPU time for each. */
  async function start(name: string, executable?: string) {
    const options = { config, executable, partitions: 1, flags: ['--http', '127.0.0.1:0'] }
    const node = await startChildNode(folder, name, cleanUp, options)
    const client = await connect(node.http ?? assert.fail('the node serves no HTTP'), withToken)
    cleanUp(() => client.close())
    let firstCount = 0
    return async (rooms: number, turnMs: number): Promise<number> => {
      async function send(number: number): Promise<void> {
        const id = `g-${rooms === 1 ? number % accounts : 0}`
        const outcome = await client.execute('booking', id, { type: 'Book', data: { rooms } })
        assert.equal(outcome.type, 'accepted')
        if (id === 'g-0') firstCount += 1
      }
      const before = await usageOf([node])
      const load = { inFlight: rooms === 1 ? inFlight : 1, warmUpMs: 0, durationMs: turnMs, send }
      const { count } = await measure(load)
      const { cpuSeconds } = await usageOf([node])
      assert.deepEqual((await client.loadAggregate('room', 'g-0/0')).state, { count: firstCount })
      return ((cpuSeconds - before.cpuSeconds) * 1e6) / count
    }
  }

  const own = await start('own')
  const other =
    otherPackage === null ? undefined : await start('other', join(otherPackage, 'bin/glyn-node.js'))
  for (const side of [own, other]) await side?.(1, compileMs)
  const turns = []
  for (let turn = 0; turn < 4 * samples + 1; turn += 1)
    turns.push({ ours: await own(1, durationMs / 2), theirs: await other?.(1, durationMs / 2) })
  const { ours, theirs } = median(turns, turn => turn.ours / (turn.theirs ?? 1))
  const column = 'CPU time per other aggregate'
  const rows = [
    row('group-commands', `one other aggregate, ${inFlight} in flight`, {
      [column]: inMicros(ours),
      ...(theirs !== undefined && {
        '÷ the other checkout': { ...plain(ours / theirs), required: { max: 1.1 } },
      }),
    }),
  ]
  for (const rooms of [100, 1000]) {
    await own(rooms, durationMs / 2)
    const micros = await own(rooms, durationMs)
    rows.push(row('group-commands', `${rooms} other aggregates`, { [column]: inMicros(micros / rooms) }))
  }
  return rows
})
