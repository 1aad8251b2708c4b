// The backups and archives of every release from 0.4.0 on can be regrouped. The result behaves as their plain restore does.
import { cpSync, createReadStream, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t, { type Test } from 'tap'
import { readBackup } from '../../src/features/backup/read-backup.ts'
import * as glyn from '../../src/index.ts'
import { fillDirectory } from '../../src/testing/simulator/phases/backups.ts'
import { eventually, repository } from '../e2e/real-node.ts'
import { regroupInto } from '../features/regroup/regrouping.ts'
import { consume, historyOf } from '../features/regroup/shop.ts'
import { directoryOf } from '../support/directory-of.ts'
import { runCli } from '../support/memory-io.ts'
import { onVirtualTime, slowTiming, type World } from '../support/virtual-cluster.ts'
import { busyOptions, consumerName, orderIds } from './busy-application.ts'
import { releases } from './check-out.ts'

t.setTimeout(300_000)

const released = join(repository, 'test/released')
const qualified = [...releases.keys()].slice([...releases.keys()].indexOf('0.4.0'))
const recorded = (name: string) => qualified.filter(release => existsSync(join(released, release, name)))
t.same(recorded('busy.backup').slice(0, 10), qualified.slice(0, 10), 'each release up to 0.13.0 has a backup')

async function statesOf(node, events): Promise<Record<string, unknown>> {
  const states = {}
  for (const { id } of events) {
    const [, type, aggregateId] = /^([^/]+)\/(.+)\/\d+$/.exec(id)
    states[`${type}/${aggregateId}`] ??= (await node.loadAggregate(type, aggregateId)).state
  }
  return states
}

/** Starts a node on the restored disk, lets it finish the work in the backup, and returns what it did. */
async function finishWork(world: World, partitions: number, grouping = {}) {
  const calls: string[] = []
  const options = busyOptions(glyn, (_handler, _event, key) => void calls.push(key), grouping)
  const node = await world.start('new', { ...options, partitions, timing: slowTiming })
  const events = await historyOf(node)
  const parked = (await node.handlers.parked('parks')).map(({ event }) => event)
  await node.resume()
  const consumed = (await consume(node, consumerName)).sort()
  await node.handlers.resume('ships')
  await node.handlers.retryParked('parks', { all: true })
  const retry = await node.execute('order', orderIds[0], { type: 'Placed', data: {} }, { commandId: 'place' })
  await world.advance(20_000)
  const beforeTimers = await statesOf(node, events)
  await world.advance(60_000)
  const states = await statesOf(node, events)
  return { events, parked, consumed, calls: calls.sort(), isReplayed: retry.replayed, beforeTimers, states }
}

for (const release of recorded('busy.backup'))
  t.test(`${release}: timers, handlers, an activity and a consumer continue`, async t => {
    const path = join(released, release, 'busy.backup')
    const bytes = [readFileSync(path)]
    const [{ header }] = await Array.fromAsync(readBackup(createReadStream(path), path))
    // The timers are due an hour after the orders.
    const timeMs = Date.parse(header.takenAt) + 59 * 60_000
    const afterBackup = (body: (world: World) => Promise<void>) =>
      onVirtualTime(t, world => {
        world.turnCalendar(timeMs - world.clock.wallTime())
        return body(world)
      })

    let plain: Awaited<ReturnType<typeof finishWork>>
    await afterBackup(async world => {
      await fillDirectory(world.diskOf('new'), { bytes, timeMs }, { peerId: 'new' })
      plain = await finishWork(world, 3)
    })
    t.match(plain, { parked: [`order/${orderIds[5]}/1`], consumed: { length: 8 }, isReplayed: true })
    const stuck = plain.calls.filter(key => key.startsWith('stuck:'))
    t.ok(stuck.length > 0 && stuck.length < orderIds.length, 'a handler had finished only some events')
    for (const id of orderIds) {
      t.same(plain.beforeTimers[`order/${id}`], { Placed: 1, Confirmed: 1, Shipped: 1 })
      t.same(plain.states[`order/${id}`], { Placed: 1, Confirmed: 1, Shipped: 1, Reminded: 1 })
    }

    for (const [grouped, partitions] of [
      ['shop', 2],
      [true, 5],
    ])
      await afterBackup(async world => {
        const { aggregates } = busyOptions(glyn, () => {}, { grouped })
        async function* backup() {
          yield* bytes
        }
        await regroupInto(world, 'new', backup(), { aggregates, partitions })
        t.strictSame(await finishWork(world, partitions, { grouped }), plain, `grouped: ${grouped}`)
      })
  })

/** Restores with the CLI, plainly and into one group, and compares what the two nodes show. */
async function compareRestores(
  t: Test,
  release: string,
  source: readonly string[],
  keysFrom?: string,
): Promise<void> {
  const folder = directoryOf(t)
  const grouped = join(folder, 'config')
  cpSync(join(released, 'config'), grouped, { recursive: true })
  const account = join(grouped, 'aggregates/account.ts')
  writeFileSync(account, readFileSync(account, 'utf8').replace("type: 'account',", "$& grouped: 'bank',"))

  async function observe(name: string, configDirectory: string, flags: readonly string[]) {
    const restore = ['restore', ...source, ...(keysFrom === undefined ? [] : ['--without-keys'])]
    const { code, out, err } = await runCli(folder, [...restore, '--data-dir', name, ...flags])
    t.equal(code, 0, `the ${name} restore succeeds`, { out, err })
    const dataDirectory = join(folder, name)
    for (const file of keysFrom === undefined ? [] : ['keys.db', 'keys.bin'])
      cpSync(join(keysFrom, file), join(dataDirectory, file))
    const letters = join(folder, `${name}.letters`)
    writeFileSync(letters, '')
    process.env['LETTERS_FILE'] = letters
    const node = await glyn.createNode({ topic: 'bank_events', dataDirectory, configDirectory })
    try {
      await node.resume()
      await eventually(async () => {
        const { queries, reactions } = await node.status()
        return [...queries, ...reactions].every(({ lag }) => lag === 0)
      }, 'all readers have caught up')
      const events = await historyOf(node, { aggregateTypes: ['account', 'person'] })
      return {
        partitions: (await node.status()).cluster.partitions,
        events,
        states: await statesOf(node, events),
        workflow: (await node.loadAggregate('glyn.process.savings', 'ann')).state,
        timers: (await node.processes.list()).map(({ timers }) => timers),
        balances: await node.query('balances', 'all', {}, { after: 'now' }),
        parked: (await node.queries.parked('balances')).counts,
        letters: readFileSync(letters, 'utf8').split('\n').sort(),
      }
    } finally {
      await node.close()
      delete process.env['LETTERS_FILE']
    }
  }

  const plain = await observe('plain', join(released, 'config'), [])
  // Earlier releases stored no stand-ins.
  const erasedName = release === '0.13.0' ? 'erased' : null
  t.match(plain, {
    partitions: 2,
    states: { 'person/ann': { name: 'ann 𝄞' }, 'person/bob': { name: erasedName } },
  })
  t.ok(plain.timers[0] > 0, 'a timer is pending')
  const regrouped = await observe('regrouped', grouped, ['--regroup', grouped, '--partitions', '5'])
  t.strictSame(regrouped, { ...plain, partitions: 5 })
}

for (const release of recorded('whole.backup'))
  t.test(`${release}: a backup with encrypted events`, t =>
    compareRestores(t, release, [join(released, release, 'whole.backup')], join(released, release, 'node')),
  )

for (const release of recorded('history'))
  t.test(`${release}: an archive with a key copy, an erased subject and a deleted aggregate`, t => {
    const urlOf = (name: string) => pathToFileURL(join(released, release, 'history', name)).href
    return compareRestores(t, release, [urlOf('archive'), '--keys', urlOf('keys')])
  })
