// The identity of a history tells whether a position from before a restore or a recovery is still valid.
import * as fc from 'fast-check'
import t from 'tap'
import {
  findLoss,
  forkHistory,
  hasForkedSince,
  historyLost,
  identifyHistory,
} from '../../../src/core/history/history-identity.ts'
import { parseToken } from '../../../src/core/history/token.ts'
import { seed } from '../../support/seed.ts'

const lossOf = (history: string | undefined, token: string, current: string | undefined) =>
  findLoss({ history, positions: parseToken(token) }, current)

const restored = forkHistory('first', 'second', parseToken('1:10,2:20'))

t.test('a position must lie before the fork in every partition', async t => {
  t.equal(lossOf('first', '1:10,2:20', restored), null)
  t.equal(lossOf('first', '2:3', restored), null)
  t.same(lossOf('first', '1:11,2:3', restored)?.kept, parseToken('1:10,2:3'))
  t.equal(lossOf(restored, '1:99', restored), null, 'a reader of the new history may be anywhere')
})

t.test('a position is trusted if either side has no identity', async t => {
  for (const history of [undefined, '']) t.equal(lossOf(history, '1:99', restored), null)
  t.equal(lossOf('first', '1:99', undefined), null)
})

t.test('only a reader that has read nothing continues in an unrelated cluster', async t => {
  t.equal(lossOf('other', '', restored), null)
  const loss = lossOf('other', '1:1', restored)
  t.match(loss && historyLost('this reader', loss), {
    code: 'HISTORY_TRUNCATED',
    message: /position of another cluster/,
    details: { from: 'start', history: restored },
  })
})

t.test('a malformed identity is refused', async t => {
  for (const history of ['a~1:1', 'a~nonsense~b', 'a b', '~1:1~b', 7])
    t.throws(() => lossOf(history, '1:1', restored), { code: 'INVALID_ARGUMENT', message: /^history is / })
})

t.test('a cluster that 0.5.0 has restored does not keep the identity of its original', async t => {
  t.equal(identifyHistory({ clusterId: 'second', history: restored }), restored)
  t.equal(identifyHistory({ clusterId: 'third', history: restored }), 'third')
})

t.test('an identity stays short enough for a URL, and always knows its parent', async t => {
  const forkPoint = new Map(Array.from({ length: 1024 }, (_, index) => [index + 1, (index % 2) * 9000 + 5]))
  let [parent, identity] = ['', 'history-0']
  for (let count = 1; count <= 50; count += 1)
    [parent, identity] = [identity, forkHistory(identity, `history-${count}`, forkPoint)]
  t.ok(identity.length < 4000, `${identity.length} characters`)
  t.equal(lossOf(parent, '1:5', identity), null)
  t.not(lossOf(parent, '1:6', identity), null)
})

t.test(
  'in any tree of forks, a reader continues exactly if the entries that it has read are the same',
  async t => {
    const small = fc.nat(8)
    const forks = fc.array(fc.record({ parent: fc.nat(), at: fc.tuple(small, small) }), { maxLength: 6 })
    const property = fc.property(
      forks,
      fc.nat(),
      fc.nat(),
      fc.tuple(small, small),
      (forks, one, other, read) => {
        // Each entry names the history that wrote it.
        const histories = [{ identity: 'h0', logs: [0, 1].map(() => Array(8).fill(0)) }]
        for (const { parent, at } of forks) {
          const { identity, logs } = histories[parent % histories.length]
          const id = histories.length
          histories.push({
            identity: forkHistory(identity, `h${id}`, parseToken(`1:${at[0]},2:${at[1]}`)),
            logs: logs.map((log, partition) =>
              log.map((writer, index) => (index < at[partition] ? writer : id)),
            ),
          })
        }
        const [reader, cluster] = [histories[one % histories.length], histories[other % histories.length]]
        const isSame = read.every(
          (count, at) => `${reader.logs[at].slice(0, count)}` === `${cluster.logs[at].slice(0, count)}`,
        )
        return isSame === (lossOf(reader.identity, `1:${read[0]},2:${read[1]}`, cluster.identity) === null)
      },
    )
    await t.resolves(fc.assert(property, { seed, numRuns: 2000 }))
  },
)

t.test(
  'a cluster that was never recovered has not forked, even from an identity that has dropped its origin',
  async t => {
    let history = 'first'
    for (let count = 0; count < 400; count += 1)
      history = forkHistory(history, `first-${count}`, parseToken('1:10,2:20'))
    t.notOk(history.endsWith('~first'), 'the origin was dropped')
    t.equal(hasForkedSince({ clusterId: 'first', history }, { clusterId: 'first' }), false)
    t.equal(hasForkedSince({ clusterId: 'first' }, { clusterId: 'first', history }), true)
  },
)
