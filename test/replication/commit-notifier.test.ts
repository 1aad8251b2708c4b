// How the followers of all groups of a node learn what is committed, with as few frames as possible.
import t from 'tap'
import type { Raft } from '../../src/raft/raft.ts'
import { createCommitIndexNotifier } from '../../src/replication/commit-notifier.ts'
import type { RaftGroup } from '../../src/replication/raft-groups.ts'
import { createManualClock } from '../mesh/manual-clock.ts'

function setting() {
  const clock = createManualClock()
  /** What leaves, by itself or with a frame. */
  const told: string[] = []
  let receivers: readonly string[] = []
  const news = createCommitIndexNotifier({
    clock,
    outbox: {
      receivers: () => receivers,
      post(partition, messages) {
        for (const { to } of messages) told.push(`${partition} with a frame to ${to}`)
      },
    },
    guard: action => action(),
    schedule: ({ partition }) => told.push(`${partition} alone`),
  })
  const group = (partition: number) => {
    const unaware = new Set<string>()
    const raft: Partial<Raft> = {
      get hasNewCommitIndex() {
        return unaware.size > 0
      },
      commitUpdateFor: to =>
        unaware.delete(to) ? { type: 'commit-news', from: 'a/s', to, term: 1, commit: 1 } : null,
      sendCommitIndex: () => unaware.clear(),
      hasReady: () => true,
    }
    const made = { partition, raft: raft as Raft } as Partial<RaftGroup> as RaftGroup
    const commit = () => {
      for (const id of ['b/s', 'c/s']) unaware.add(id)
      news.notifySoon(made)
    }
    return Object.assign(commit, { append: () => unaware.clear() })
  }
  const sendFrames = (...to: readonly string[]): void => {
    receivers = to
    news.piggyback()
  }
  return { clock, told, group, sendFrames }
}

t.test('a commit after a pause is told at once', async t => {
  const { clock, told, group } = setting()
  const commit = group(1)
  commit()
  await clock.advance(0)
  t.same(told, ['1 alone'])
  await clock.advance(5)
  commit()
  await clock.advance(0)
  t.same(told, ['1 alone', '1 alone'])
})

t.test('later commits are told with the frames that leave anyway, each follower once', async t => {
  const { clock, told, group, sendFrames } = setting()
  const [first, second, third] = [group(1), group(2), group(3)]
  first()
  await clock.advance(0)
  told.length = 0
  for (let round = 0; round < 10; round += 1) {
    second()
    await clock.advance(2)
    sendFrames('b/s', 'c/s')
    sendFrames('b/s', 'c/s')
    t.same(told.splice(0), ['2 with a frame to b/s', '2 with a frame to c/s'])
  }
  third()
  sendFrames('b/s')
  await clock.advance(4)
  t.same(told.splice(0), ['3 with a frame to b/s'], 'nothing is sent to the other one yet')
  await clock.advance(1)
  t.same(told, ['3 alone'], 'news is never older than 5 ms')
})

t.test('while appends carry the commits, none gets a frame of its own', async t => {
  const { clock, told, group, sendFrames } = setting()
  const commit = group(1)
  for (let round = 0; round < 20; round += 1) {
    commit()
    await clock.advance(2)
    commit.append()
    sendFrames('b/s', 'c/s')
    if (round === 0) commit()
  }
  t.same(told, ['1 alone'], 'except the first')
})

t.test('a request for a commit outlasts earlier commits, and ends with its own', async t => {
  const sent: number[] = []
  const notifier = createCommitIndexNotifier({
    clock: createManualClock(),
    outbox: { receivers: () => [], post: (_partition, [{ commit }]) => sent.push(commit) },
    guard: action => action(),
    schedule() {},
  })
  const raft = { commit: 0, commitUpdateFor: to => ({ type: 'commit-news', to, commit: raft.commit }) }
  const group = { partition: 1, raft }
  notifier.expedite(group, 'b/s', 2)
  for (const commit of [1, 2, 3]) {
    raft.commit = commit
    notifier.notifySoon(group)
    notifier.piggyback()
  }
  t.same(sent, [1, 2])
})
