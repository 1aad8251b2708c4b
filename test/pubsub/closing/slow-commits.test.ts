// Under steady writes, a slow partition has never committed up to a fresh stamp.
import t from 'tap'
import { assembleClosing } from '../../../src/pubsub/closing/assemble-closing.ts'
import { createStampClock } from '../../../src/time/stamp-clock.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'

/** Partition 2 commits nothing for five seconds, and then takes `commitMs`. Returns the changes of `leftOut`. */
async function leftOutWith(commitMs) {
  const clock = createManualClock()
  const heads = new Map([1, 2].map(partition => [partition, 0]))
  let onAdvance = () => {}
  const { closedHeads, stamper, ...closing } = assembleClosing({
    clock,
    stamps: createStampClock(clock),
    store: { highestStamp: () => 1 },
    state: () => ({ level: 10, nodes: new Map([['a', { peerId: 'a', role: 'full' }]]) }),
    feed: {
      heads: () => new Map(heads),
      readableThrough: partition => heads.get(partition),
      onAdvance(listener) {
        onAdvance = listener
      },
    },
    engine: {
      id: 'a/1',
      revision: () => 1,
      partitions: () => [1, 2],
      quorumOf: () => 1,
      status: () => ({ term: 1, canServe: true, configuration: { voters: ['a/1'] } }),
      stampBound: { covers: () => true, onRaised() {} },
    },
    members: {
      self: 'reader',
      method: (_name, _duringOutage, serve) => ({
        onAll() {},
        tryOn: async (_, request) => ({ failure: null, answer: await serve(request, 'reader') }),
      }),
    },
  })
  closing.stateChanged({ leadsController: false })
  for (const partition of heads.keys()) closing.roleChanged(partition, { canServe: true })
  const changes = ['none']
  for (let index = 1; index <= 300; index += 1) {
    for (const partition of heads.keys()) stamper.proposed(partition, index, index, stamper.next())
    heads.set(1, index)
    if (index > 100) heads.set(2, index - commitMs / 50)
    onAdvance()
    closedHeads.request()
    await clock.advance(50)
    const leftOut = closedHeads.leftOut().join() || 'none'
    if (leftOut !== changes.at(-1)) changes.push(leftOut)
  }
  return changes
}

t.test(
  'a partition returns if rounds can wait for its commits, and otherwise delays them only once',
  async t => {
    for (const commitMs of [400, 1200])
      t.same(await leftOutWith(commitMs), ['none', '2', 'none'], `${commitMs} ms`)
    t.same(await leftOutWith(2500), ['none', '2'])
  },
)
