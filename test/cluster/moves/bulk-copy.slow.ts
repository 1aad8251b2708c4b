// A new node copies a long history in bulk, and `status` on every member shows how far it is.
import t from 'tap'
import { formatCopies } from '../../../src/cli/commands/status.ts'
import { defineAggregate } from '../../../src/core/aggregate/aggregate.ts'
import { pause } from '../../../src/time/waiting.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const counter = defineAggregate({
  type: 'counter',
  emptyState: { total: 0 },
  handle: (_state, command: { type: 'Add'; data: { text: string } }) => ({
    type: 'Added',
    data: command.data,
  }),
  apply: state => ({ total: state.total + 1 }),
})
const options = { aggregates: [counter], partitions: 1 }
const events = 2500

t.test('a copy shows its progress, and continues after a crash of the new node', t =>
  onVirtualTime(t, async world => {
    const a = await world.start('a', options)
    const command = { type: 'Add', data: { text: 'x'.repeat(600) } }
    for (let sent = 0; sent < events; sent += 100)
      await Promise.all(Array.from({ length: 100 }, (_, id) => a.execute('counter', `c-${id}`, command)))
    const disk = world.diskOf('b')
    const written: number[] = []
    let crashes = 0
    // Each chunk takes a second. A crash loses the chunk in progress.
    const write: typeof disk.store.write = async batch => {
      const entries = batch.partitions.find(({ partition }) => partition === 1)?.entries ?? []
      const crashesBefore = crashes
      if (entries.length > 10) await pause(world.clock, 1000)
      if (crashes > crashesBefore) await new Promise(() => {})
      written.push(...entries.map(({ index }) => index))
      await disk.store.write(batch)
    }
    world.setDisk('b', { ...disk, store: { ...disk.store, write } })
    await world.start('b', options)
    const copyOfB = async () => (await a.status()).members.find(({ name }) => name === 'b')?.copying
    await world.until(async () => typeof (await copyOfB())?.leftMs === 'number', 'an estimate')
    const { done = 0, total = 0, leftMs = 0 } = (await copyOfB()) ?? {}
    t.ok(done > 0 && done < events && total >= events, `${done} of ${total}`)
    t.ok(Number(leftMs) > 1000 && Number(leftMs) < 60_000, `${leftMs} ms left`)
    t.match(formatCopies(await a.status()).join(''), /^copying +b has \d+ % .* entries\), about \d+ s left$/m)

    crashes += 1
    world.kill('b')
    await world.start('b', options)
    await world.until(async () => (await a.status()).partitionCounts.moving === 0, 'the copy has ended')
    await world.until(async () => (await copyOfB()) === null, 'no copy is shown')
    const logOf = (name: string) => {
      const entries = world.diskOf(name).store.log(1).entries(1, events, 1e9)
      return Buffer.concat(entries.flatMap(({ payload, hash }) => [payload, hash]))
    }
    t.ok(logOf('b').equals(logOf('a')), 'the logs are the same')
    t.equal(new Set(written).size, written.length, 'nothing was copied twice')
    t.match(world.logs.join('\n'), 'copied history in bulk')
  }),
)
