// With one partition, any change of `grouped` is an ordinary deployment.
import t from 'tap'
import { recordedGrouping } from '../../../src/cluster/cluster-state.ts'
import { fillStore } from '../../../src/features/backup/restore-backup.ts'
import { defineAggregate } from '../../../src/index.ts'
import { checkGrouping } from '../../../src/offline/doctor/doctor-history.ts'
import { leaderOf, membersOf, settle, startCluster, startMember } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

/** An account passes a note on to the `ledger` that the command names. */
const typeWith = (type, grouped) =>
  defineAggregate({
    type,
    grouped,
    emptyState: {},
    handle(_state, { data: { to } }, { group }) {
      if (to !== undefined) group.execute('ledger', to, { type: 'Note', data: {} })
      return { type: 'Noted', data: {} }
    },
    apply: state => state,
  })
const codeWith = (grouped, ofLedger = grouped) => ({
  partitions: 1,
  aggregates: [typeWith('account', grouped), typeWith('ledger', ofLedger)],
})
const note = (node, type, options = {}) => node.execute(type, 'acme/1', { type: 'Note', data: {} }, options)
const noteBoth = node => node.execute('account', 'acme/1', { type: 'Note', data: { to: 'acme/1' } })
const recordOf = (settings, type = 'ledger') => recordedGrouping(settings, type) ?? false
const untilRecorded = (world, grouped) =>
  world.until(
    () => membersOf(world).every(({ parts }) => recordOf(parts.state().settings) === grouped),
    `the record is ${grouped}`,
    { withinMs: 2000 },
  )
async function deploy(world, name, code, tuning?) {
  await world.stop(name)
  return await startMember(world, name, code, tuning)
}
const doctorOf = (node, { aggregates }) =>
  checkGrouping(node.store, new Map(aggregates.map(definition => [definition.type, { definition }])))

const groupings = [false, true, 'bank', 'shop']
for (const before of groupings)
  for (const after of groupings.filter(one => one !== before))
    t.test(`types with events change from ${before} to ${after}, and back`, t =>
      onVirtualTime(t, async world => {
        for (const [at, grouped] of [before, after, before].entries()) {
          const node = await deploy(world, 'a', codeWith(grouped))
          if (grouped === false) await note(node, 'ledger')
          t.match(await (grouped === false ? note(node, 'account') : noteBoth(node)), { sequence: at + 1 })
          t.match(await node.loadAggregate('ledger', 'acme/1'), { sequence: at + 1 })
          await untilRecorded(world, grouped)
          t.same((await node.status()).problems, [])
        }
      }),
    )

for (const engine of ['raft', 'database'])
  t.test(`a release and its rollback go node by node, and every node answers throughout (${engine})`, t =>
    onVirtualTime(
      t,
      async world => {
        await startCluster(world, 3, codeWith(false))
        const running = new Map(world.nodes().map(({ peerId }) => [peerId, false]))
        let sequence = 0
        await note(world.nodes()[0], 'ledger')
        for (const grouped of ['bank', true, false]) {
          for (const name of running.keys()) {
            const restarted = await deploy(world, name, codeWith(grouped))
            running.set(name, grouped)
            await world.until(() => restarted.readiness().isReady, `${name} is ready`, { withinMs: 10_000 })
            await settle(world)
            await untilRecorded(world, running.get(leaderOf(world, 1).peerId))
            const { settings } = restarted.parts.state()
            await world.advance(6000)
            t.equal(restarted.parts.state().settings, settings, 'followers leave the record alone')
            for (const node of world.nodes()) {
              sequence += 1
              t.match(await note(node, 'account'), { sequence })
              t.match(await node.loadAggregate('ledger', 'acme/1'), { state: {} })
            }
          }
          if (grouped === false) continue
          sequence += 1
          t.match(await noteBoth(world.nodes()[0]), { sequence })
        }
      },
      { engine },
    ),
  )

t.test('a new leader records its code without a command', t =>
  onVirtualTime(t, async world => {
    await startCluster(world, 3, codeWith('bank'))
    const old = leaderOf(world, 1)
    await noteBoth(old)
    for (const { peerId } of world.nodes())
      if (peerId !== old.peerId) {
        await deploy(world, peerId, codeWith('shop'))
        await settle(world)
      }
    await untilRecorded(world, 'bank')
    world.kill(old.peerId)
    await world.until(
      () => membersOf(world).every(({ parts }) => recordOf(parts.state().settings) === 'shop'),
      'the record follows',
      { withinMs: 10_000 },
    )
    t.match(await noteBoth(world.nodes()[0]), { sequence: 2 })
  }),
)

t.test('`unless` counts the earlier events of a type that has joined, and none of one that has left', t =>
  onVirtualTime(t, async world => {
    let node = await deploy(world, 'a', codeWith(false))
    const { position } = await note(node, 'account')
    await note(node, 'ledger')
    const conflict = { code: 'SEQUENCE_CONFLICT', details: { event: 'ledger/acme/1/1' } }
    const send = () => note(node, 'account', { unless: { after: position } })

    node = await deploy(world, 'a', codeWith('bank'))
    await t.rejects(send(), conflict)
    await untilRecorded(world, 'bank')
    node = await deploy(world, 'a', { partitions: 1, aggregates: [typeWith('account', 'bank')] })
    await t.rejects(send(), conflict, 'a type without code keeps its group')
    node = await deploy(world, 'a', codeWith('bank', false))
    t.match(await send(), { type: 'accepted' })
  }),
)

t.test('a backup has the current group, and is restored with any code', t =>
  onVirtualTime(
    t,
    async world => {
      await noteBoth(await deploy(world, 'old', codeWith('bank')))
      const old = await deploy(world, 'old', codeWith('shop'))
      await untilRecorded(world, 'shop')
      const { cluster } = await fillStore(old.backup(), 'backup', {
        store: world.diskOf('new').store,
        peerId: 'new',
        clusterId: '01900000-0000-7000-8000-000000000000',
        timeMs: world.clock.wallTime(),
        signal: new AbortController().signal,
      })
      t.same(cluster.groupNames, { account: 'shop', ledger: 'shop' })
      world.kill('old')
      t.same(doctorOf(world.diskOf('new'), codeWith(true)), [], 'doctor accepts the restored directory')
      const node = await startMember(world, 'new', codeWith(true))
      t.match(await noteBoth(node), { sequence: 2 })
      t.match(await node.loadAggregate('ledger', 'acme/1'), { sequence: 2 })
    },
    { engine: 'raft' },
  ),
)

t.test('a story shows the whole command of a group that no longer exists', t =>
  onVirtualTime(t, async world => {
    await noteBoth(await deploy(world, 'a', codeWith('bank')))
    const node = await deploy(world, 'a', codeWith(false))
    await untilRecorded(world, false)
    t.match(JSON.stringify(await node.story('account/acme/1')), 'ledger/acme/1/1')
  }),
)

t.test('a changed type works while the controller has no quorum', t =>
  onVirtualTime(
    t,
    async world => {
      await startCluster(world, 5, codeWith(false))
      const old = leaderOf(world, 1)
      await note(old, 'account')
      const { voters } = old.parts.engine.status(1).configuration
      const kept = membersOf(world).flatMap(node =>
        node !== old && voters.includes(node.parts.engine.id) ? node.peerId : [],
      )
      for (const name of kept) {
        await deploy(world, name, codeWith('bank'))
        await settle(world)
      }
      for (const { peerId } of world.nodes()) if (!kept.includes(peerId)) world.kill(peerId)
      await world.advance(15_000)
      t.equal(leaderOf(world, 0)?.peerId, undefined)
      t.match(await noteBoth(leaderOf(world, 1)), { type: 'accepted' })
    },
    { engine: 'raft' },
  ),
)
