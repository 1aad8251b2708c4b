// Nodes that go one after the other, under steady load, as an operator does it: restarts cost a client of several nodes
// nothing, and a node that leaves takes nothing with it.
import { join } from 'node:path'
import t from 'tap'
import { createBatchSender, createControlTarget } from '../../src/cli/batch/batch-target.ts'
import { createControlClient } from '../../src/client/control-client.ts'
import { ask, createWorkplace, eventually, repository, runHere, settled } from './real-node.ts'
import { createSteadyClient } from './steady-client.ts'

t.setTimeout(600_000)
interface Status {
  readonly members: readonly { readonly name: string; readonly state: string }[]
}

t.test('a rolling restart of three nodes, and one that leaves: no command fails', async t => {
  const place = createWorkplace()
  t.teardown(place.close)
  const options = ['--config', join(repository, 'config'), '--partitions', '8']
  const a = await place.start('a', options)
  const bootstrap = ['--bootstrap', a.ready.addresses[0] ?? '']
  const b = await place.start('b', [...options, ...bootstrap])
  const c = await place.start('c', [...options, ...bootstrap])
  await settled(a, 3)
  const targets = [a, b, c].map(({ ready }) =>
    createControlTarget(createControlClient({ socketPath: ready.control })),
  )
  // With the retry of `send-command --batch` over all nodes.
  const { send } = createBatchSender(targets)
  const client = createSteadyClient(command => send(command, 60_000))
  t.teardown(async () => {
    await client.stop()
    await Promise.all(targets.map(target => target.close()))
  })
  // Its answer never comes: a stop does not wait for that.
  const asking = createControlClient({ socketPath: a.ready.control })
  t.teardown(() => asking.close())
  const waiting = asking.query('balance', 'get', { id: 'x' }, { after: '1:999999', timeoutMs: 60_000 })
  const answer = waiting.catch((error: unknown) => error)
  await client.afterMore(100)

  for (const node of [a, b, c]) {
    const stoppedAt = performance.now()
    t.equal(await node.kill('SIGTERM'), 0, 'a graceful stop exits 0')
    const stopMs = performance.now() - stoppedAt
    t.ok(stopMs < 10_000, `a stop takes ${Math.round(stopMs)} ms; Docker kills after ten seconds`)
    if (node === a) t.match(await answer, { code: 'SHUTTING_DOWN' }, 'who waits is told')
    await client.afterMore(50)
    await node.restart()
    await settled(node, 3)
  }
  const restarts = client.take()
  t.same(restarts.failures, [], 'no command failed')
  t.comment(`longest stall of writes around the restarts: ${Math.round(restarts.stallMs)} ms`)

  const d = await place.start('d', [...options, ...bootstrap])
  const { code, stdout, stderr } = await runHere(['leave', '--data-dir', b.dataDir, '--json'])
  t.equal(code, 0, stderr)
  const lines = stdout
    .trim()
    .split('\n')
    .map(line => JSON.parse(line) as { event: string; replicas?: number })
  t.match(lines[0], { event: 'leaving' })
  t.same(lines.at(-1), { event: 'left' })
  await eventually(async () => b.process.exitCode !== null, 'its process ends')
  t.equal(b.process.exitCode, 0)
  await settled(d, 3)
  await client.afterMore(100)
  const left = client.take()
  t.same(left.failures, [], 'no command failed')
  t.comment(`longest stall of writes around the leave: ${Math.round(left.stallMs)} ms`)
  await client.stop()
  await eventually(async () => {
    const { members } = await ask<Status>(['status', '--data-dir', d.dataDir])
    return members.find(({ name }) => name === 'b')?.state === 'removed'
  }, 'd, too, knows that b is removed')

  await t.rejects(
    b.restart(),
    /the node ended with 7 before it was ready:[\s\S]*MEMBER_REMOVED[\s\S]*was permanently removed from cluster/,
  )
})
