// Who has which replicas, as the members say: one that does not answer may know better than those that do.
import t from 'tap'
import { createReplicaSurvey, type GroupConfiguration } from '../../../src/cluster/moves/replica-survey.ts'
import { GlynError } from '../../../src/core/errors.ts'
import { scriptedMembers } from '../scripted-members.ts'

/** `isSure`: it leads. Otherwise it knows of no leader, and has what it had when it last heard one. */
const seating = (partition: number, voters: readonly string[], isSure: boolean): GroupConfiguration => ({
  partition,
  isSure,
  term: 1,
  index: 1,
  leader: isSure ? (voters[0] ?? null) : null,
  configuration: { voters: voters.map(peerId => `${peerId}/s` as const), learners: [] },
})

/** What is known of the partitions when these members answer so, or not at all. */
async function gather(answers: Readonly<Record<string, readonly GroupConfiguration[] | 'silent'>>) {
  const survey = createReplicaSurvey({
    members: scriptedMembers('self', peerId => {
      const answer = answers[peerId] ?? 'silent'
      if (answer === 'silent') throw new GlynError('TIMEOUT', `${peerId} is busy`)
      return answer
    }),
    statuses: () => [],
    peers: () => Object.keys(answers),
  })
  return Object.fromEntries(await survey.gather())
}

t.test('what a replica without a leader says does not count while a member is silent', async t => {
  const stale = seating(1, ['a', 'b', 'x'], false)
  const led = seating(2, ['a', 'b', 'c'], true)
  t.same(await gather({ a: [stale, led], b: [] }), { 1: [stale], 2: [led] }, 'nobody leads it')
  t.same(await gather({ a: [stale, led], b: 'silent' }), { 2: [led] }, 'b may lead it, with other voters')
  const newer = seating(1, ['b', 'c', 'd'], true)
  t.same(await gather({ a: [stale], b: [newer] }), { 1: [newer] })
})
