// What only one aggregate of a cluster may hold: one command among many gets it, and it is free again when the aggregate says so.
import { createHmac } from 'node:crypto'
import t, { type Test } from 'tap'
import { levelForClaims } from '../../src/cluster/cluster-state.ts'
import type { Command } from '../../src/core/command.ts'
import { silentLog } from '../../src/core/log.ts'
import type { Outcome } from '../../src/core/outcome.ts'
import { partitionOf } from '../../src/core/partition-of.ts'
import { defineAggregate } from '../../src/index.ts'
import { createMemoryKeyStore } from '../../src/store/memory/memory-key-store.ts'
import { createMemoryStore } from '../../src/store/memory/memory-store.ts'
import { eventually } from '../support/eventually.ts'
import { createMemoryCluster, type MemoryNode } from './memory-cluster.ts'

const member = defineAggregate({
  type: 'member',
  emptyState: { email: '' },
  handle: (_state, { data }: Command<'SetEmail', { email: string }>) => ({ type: 'EmailSet', data }),
  apply: (_state, { data }) => ({ email: data.email }),
  claims: ({ email }) => (email === '' ? [] : [`email:${email}`]),
  subject: (_event, id) => `member-${id}`,
})

const partitions = 4
let commands = 0

/** As a client that asks this node. */
async function setEmail(
  node: MemoryNode,
  id: string,
  email: string,
  { retry = false, timeoutMs = 20_000 } = {},
): Promise<Outcome> {
  const aggregate = { type: 'member', id }
  const partition = partitionOf(aggregate, partitions)
  commands += 1
  const envelope = {
    ...{ aggregate, command: { type: 'SetEmail', data: { email } }, commandId: `${commands}`, metadata: {} },
    ...(retry ? { retry } : {}),
  }
  return await node.parts.router.route({
    partition,
    timeoutMs,
    here: () => node.parts.host.execute(partition, envelope),
    there: (peerId, { timeoutMs }) => node.parts.remote.execute(peerId, partition, envelope, timeoutMs),
  })
}

const codeOf = (outcome: Outcome): string => (outcome.type === 'rejected' ? outcome.code : outcome.type)

/** A cluster of one whose code changes when a test says so. */
async function oneNode(
  t: Test,
  claims: () => NonNullable<typeof member.claims>,
  log = silentLog,
): Promise<MemoryNode> {
  const cluster = createMemoryCluster({ partitions })
  t.teardown(() => cluster.stop())
  const changing = defineAggregate({ ...member, claims: (state, id) => claims()(state, id) })
  const options = { aggregates: [changing], claimSecret: 'known', releaseLevel: levelForClaims, log }
  const node = await cluster.start('a', options)
  await eventually(() => node.parts.state().level === levelForClaims, 'it understands claims')
  return node
}

/** As 0.3.0 reserved a text: as it was, and in no other spelling. */
async function reserveAsBefore(node: MemoryNode, id: string, claim: string): Promise<void> {
  const aggregate = {
    type: 'glyn.claim',
    id: createHmac('sha256', 'known').update(claim).digest('base64url'),
  }
  const command = { type: 'Reserve', data: { by: { type: 'member', id }, after: 0 } }
  const envelope = { aggregate, command, commandId: `before-${id}`, metadata: {} }
  const outcome = await node.parts.host.execute(partitionOf(aggregate, partitions), envelope)
  if (outcome.type !== 'accepted') throw new Error(`${claim} is reserved already`)
}

t.test('one aggregate at a time holds a claim, whoever is asked', async t => {
  const cluster = createMemoryCluster({ partitions })
  t.teardown(() => cluster.stop())
  const options = { aggregates: [member], releaseLevel: levelForClaims }
  for (const peerId of ['a', 'b', 'c']) await cluster.start(peerId, options)
  const [a, b, c] = cluster.nodes as [MemoryNode, MemoryNode, MemoryNode]
  await eventually(() => a.parts.state().level === levelForClaims, 'everybody understands claims')

  const raced = await Promise.all(
    Array.from({ length: 12 }, (_, place) => setEmail([a, b, c][place % 3] ?? a, `${place}`, 'ann')),
  )
  const winners = raced.flatMap((outcome, place) => (outcome.type === 'accepted' ? [`${place}`] : []))
  t.equal(winners.length, 1, raced.map(codeOf).join())
  const [winner = ''] = winners
  t.match(
    raced.find(({ type }) => type === 'rejected'),
    { code: 'claimed', message: /^email:ann is taken/, details: { claim: 'email:ann' } },
  )

  t.equal(codeOf(await setEmail(b, winner, 'ann')), 'accepted', 'who holds it may go on with it')
  t.equal(codeOf(await setEmail(c, 'late', 'ann', { retry: true })), 'claimed', 'a retry, too')
  t.equal(codeOf(await setEmail(a, winner, 'bob')), 'accepted')
  t.equal(codeOf(await setEmail(b, 'late', 'ann')), 'accepted', 'it is free')
  t.equal(codeOf(await setEmail(c, winner, 'ann')), 'claimed')

  await t.test('and what is forgotten is free', async t => {
    await a.parts.erasure.forget('member-late', { timeoutMs: 30_000 })
    t.equal(codeOf(await setEmail(c, 'next', 'ann')), 'accepted')
  })
  const logs = JSON.stringify(
    cluster.nodes.flatMap(({ store }) =>
      Array.from(
        { length: partitions },
        (_, place) =>
          store.readPartition(place + 1, { afterIndex: 0, throughIndex: 1000, limit: 1000 }).events,
      ),
    ),
  )
  t.match(logs, /glyn\.claim"/)
  t.notMatch(logs, /email:/, 'no log tells what was claimed')
})

t.test('before all members are upgraded, nothing is claimed, and the error names them', async t => {
  const cluster = createMemoryCluster({ partitions })
  t.teardown(() => cluster.stop())
  const node = await cluster.start('a', { aggregates: [member], releaseLevel: 2 })
  await t.rejects(setEmail(node, '1', 'ann', { timeoutMs: 500 }), {
    code: 'UNAVAILABLE',
    message: /taking claims is new.*a \(a\)/,
  })
})

t.test('texts that look the same are the same, also those that 0.3.0 has reserved', async t => {
  const none = () => []
  let claims: NonNullable<typeof member.claims> = none
  const node = await oneNode(t, () => claims)
  const [composed, decomposed] = ['jürg'.normalize('NFC'), 'jürg'.normalize('NFD')]
  t.equal(codeOf(await setEmail(node, 'before', decomposed)), 'accepted')
  await reserveAsBefore(node, 'before', `email:${decomposed}`)
  claims = ({ email }) => [`email:${email}`]

  t.equal(codeOf(await setEmail(node, 'late', composed)), 'claimed')
  t.equal(codeOf(await setEmail(node, 'before', composed)), 'accepted', 'its own, written otherwise')
  t.equal(codeOf(await setEmail(node, 'late', decomposed)), 'claimed')
  t.equal(codeOf(await setEmail(node, 'before', 'bob')), 'accepted')
  t.equal(codeOf(await setEmail(node, 'late', composed)), 'accepted')
  t.equal(codeOf(await setEmail(node, 'before', decomposed)), 'claimed')
})

t.test('old and new holders exclude each other when the text of a claim changes', async t => {
  let claims: NonNullable<typeof member.claims> = ({ email }) => [`email:${email}`]
  const definition = () => defineAggregate({ ...member, claims })
  const cluster = createMemoryCluster({ partitions })
  t.teardown(() => cluster.stop())
  const disk = { store: createMemoryStore({ storageId: 'one' }), keys: createMemoryKeyStore() }
  const start = async (): Promise<MemoryNode> => {
    const options = { aggregates: [definition()], releaseLevel: levelForClaims, ...disk, join: false }
    const node = await cluster.start('a', options)
    await eventually(() => node.parts.state().level === levelForClaims, 'it understands claims')
    return node
  }
  const before = await start()
  for (const id of ['1', '2', '3']) t.equal(codeOf(await setEmail(before, id, `${id}@old`)), 'accepted')
  before.crash()

  claims = ({ email }) => [`house:email:${email}`]
  const after = await start()
  const taken = ['1', '2', '3'].map(id => setEmail(after, `new-${id}`, `${id}@old`))
  t.same((await Promise.all(taken)).map(codeOf), ['claimed', 'claimed', 'claimed'])
  t.equal(codeOf(await setEmail(after, 'new', 'free')), 'accepted')
})

t.test('who holds the same from before the type had claims is named', async t => {
  let claims: NonNullable<typeof member.claims> = () => []
  const errors: string[] = []
  const log = { ...silentLog, error: (_fields: object, text: string) => void errors.push(text) }
  const node = await oneNode(t, () => claims, log)
  for (const id of ['1', '2']) await setEmail(node, id, 'ann')
  claims = ({ email }) => [`email:${email}`]
  t.equal(codeOf(await setEmail(node, '3', 'ann')), 'claimed')
  t.match(errors, [/^member: 1 unique values have two holders: member\/[12] and member\/[12]\. Change one/])
  t.notMatch(errors.join(), /email:/)
  const twice = (): readonly object[] => node.parts.twiceHeld()
  await eventually(() => twice().length === 1, 'status names them')
  t.match(twice(), [{ type: 'member', count: 1, holders: [[{ type: 'member' }, { type: 'member' }]] }])
  await setEmail(node, '2', 'bob')
  await eventually(() => twice().length === 0, 'until one of them has something else')
})
