// The commands of a batch to one aggregate share their commits, whatever disturbs the pipeline.
import t, { type Test } from 'tap'
import { defineAggregate, reject } from '../../../src/index.ts'
import { pause } from '../../../src/time/waiting.ts'
import { healAll, leaderOf, nextLeader, startCluster } from '../../support/steering.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'

const lines = 300
const inFlight = 100

const account = {
  type: 'account',
  emptyState: {},
  apply: state => state,
  handle: (_, { data }) => ({ type: 'Deposited', data }),
}

/** Sends the lines as `POST /v1/batch` does. `meanwhile` runs before each line. Returns the number of commits. */
async function commitsOfBatch(
  t: Test,
  definition,
  meanwhile = (_node, _line: number) => {},
): Promise<number> {
  let commits = 0
  await onVirtualTime(t, async world => {
    const [node] = await startCluster(world, 1, { aggregates: [defineAggregate(definition)], partitions: 1 })
    const { store } = world.diskOf(node.peerId)
    const { write } = store
    // Commands share a commit only if the disk takes time.
    const writes = t.capture(store, 'write', batch =>
      pause(world.processOf(node.peerId).clock, 2).then(() => write(batch)),
    )
    const sent: { commandId: string; settled: Promise<void> }[] = []
    for (let line = 0; line < lines; line += 1) {
      await sent[line - inFlight]?.settled
      meanwhile(node, line)
      const commandId = `line-${line}`
      const call = ['account', 'a', { type: 'Deposit', data: { line } }, { commandId }] as const
      const before = sent.at(-1)
      const outcome = before === undefined ? node.execute(...call) : node.executeNext(before, ...call)
      sent.push({ commandId, settled: outcome.then(() => {}) })
    }
    await Promise.all(sent.map(({ settled }) => settled))
    commits = writes().length
    const events = await node.loadEvents('account', 'a')
    t.same(
      events.flatMap(({ data }) => data.line ?? []),
      sent.map((_, line) => line),
    )
  })
  return commits
}

t.test('each command of another caller costs a few commits', async t => {
  const alone = await commitsOfBatch(t, account)
  const disturbed = await commitsOfBatch(t, account, (node, line) => {
    if (line === 50 || line === 220) void node.execute('account', 'a', { type: 'Deposit' })
  })
  t.ok(alone > 0 && disturbed <= alone + 6, `${disturbed} commits against ${alone}`)
})

t.test('the wait for the key of a subject costs a few commits', async t => {
  const commits = await commitsOfBatch(t, {
    ...account,
    subject: () => 'ann',
    personal: { Deposited: { line: () => 0 } },
  })
  t.ok(commits < 30, `${commits} commits`)
})

t.test('a rejected line is not decided again after its successor, when the leader changes', t =>
  onVirtualTime(t, async world => {
    const wallet = defineAggregate({
      type: 'wallet',
      emptyState: { isFilled: false },
      handle: ({ isFilled }, { type }) =>
        type === 'Spend' && !isFilled ? reject('empty', 'it is empty') : { type, data: {} },
      apply: ({ isFilled }, { type }) => ({ isFilled: isFilled || type === 'Fill' }),
    })
    const nodes = await startCluster(world, 3, { aggregates: [wallet], partitions: 1 })
    const leader = leaderOf(world, 1)
    await leader.execute('wallet', 'w', { type: 'Open', data: {} })
    // The followers get the leader's entries, but it never learns that.
    for (const { peerId } of nodes) if (peerId !== leader.peerId) world.network.mute(peerId, leader.peerId)
    const timeoutMs = 60_000
    const spent = leader.execute('wallet', 'w', { type: 'Spend', data: {} }, { commandId: 'c1', timeoutMs })
    const before = { commandId: 'c1', settled: spent.then(() => {}) }
    const filled = leader.executeNext(before, 'wallet', 'w', { type: 'Fill', data: {} }, { timeoutMs })
    await nextLeader(world, 1, leader)
    healAll(world)
    t.match(await Promise.all([spent, filled]), [{ type: 'rejected' }, { type: 'accepted' }])
  }),
)
