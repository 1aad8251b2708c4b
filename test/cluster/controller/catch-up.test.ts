// A member can catch up with changes that were made through another member before it refuses a request.
import t from 'tap'
import { isolate, membersOf, required, settle, startCluster, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

t.test('after catching up, every member knows an access token that was just created', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, { partitions: 1 })
    const reader = await startMember(world, 'reader', { role: 'query' })
    await settle(world)
    const nodes = membersOf(world)
    for (let round = 0; round < 12; round += 1) {
      const maker = required(nodes[round % 3])
      const name = `token-${round}`
      const token = { name, hash: name, may: ['metrics'], created: '2026-01-01T00:00:00.000Z' }
      await maker.parts.controller.submit({ type: 'create-token', token }, { timeoutMs: 10_000 })
      await Promise.all(
        nodes.map(async ({ peerId, parts }) => {
          await parts.catchUp({ timeoutMs: 10_000 })
          t.ok(parts.state().tokens.has(name), `${name} on ${peerId}`)
        }),
      )
    }

    isolate(world, reader)
    await t.rejects(reader.parts.catchUp({ timeoutMs: 300 }), {
      code: 'UNAVAILABLE',
      message: /^this node could not catch up with the controller within 300 ms: /,
    })
  }),
)
