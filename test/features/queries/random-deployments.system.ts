// A real node goes through seeded sequences of replaced files, restarts, kills, rollbacks and commands. Afterwards, each read
// model equals a fresh build. `SEED` and `RUNS` select other sequences, and `CHECKOUT` the code of another commit.
import { mkdirSync, renameSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import { createControlClient } from '../../../src/client/control-client.ts'
import { createDice } from '../../../src/testing/simulator/world/seeded-random.ts'
import { createWorkplace, eventually } from '../../e2e/real-node.ts'
import { seed } from '../../support/seed.ts'
import {
  codeOf,
  filesOf,
  type Order,
  oldestReaderOf,
  queryNames,
  queryOf,
  releases,
  rowsOf,
} from './shop-releases.ts'

const sequences = 4 * Number(process.env['RUNS'] ?? 1)
const stepsPerSequence = 14
const timeoutMs = 60_000

t.setTimeout(sequences * 240_000)

for (let sequence = 0; sequence < sequences; sequence += 1)
  t.test(`sequence ${sequence} of seed ${seed}`, { timeout: 240_000 }, async t => {
    const dice = createDice(1000 * seed + sequence)
    const place = createWorkplace()
    t.teardown(place.close)
    const config = join(place.folder, 'config')
    const steps: string[] = []
    const orders: Order[] = []
    /** The release that is being deployed, and those of the aggregate's file on disk and in the node. */
    const release = { wanted: dice.integer(0, 3), onDisk: 0, running: 0 }
    let pending: string[] = []

    function put(path: string, text: string): void {
      mkdirSync(dirname(join(config, path)), { recursive: true })
      writeFileSync(join(place.folder, 'upload'), text)
      renameSync(join(place.folder, 'upload'), join(config, path))
    }
    function choose(wanted: number): void {
      steps.push(`${wanted < release.wanted ? 'roll back to' : 'deploy'} "${releases[wanted]}"`)
      release.wanted = wanted
      pending = Object.keys(filesOf(wanted))
    }
    function copy(count = pending.length): void {
      for (let done = 0; done < count && pending.length > 0; done += 1) {
        const [path] = pending.splice(dice.integer(0, pending.length - 1), 1)
        steps.push(`copy ${path}`)
        put(path, filesOf(release.wanted)[path])
        if (path === 'aggregates/order.ts') release.onDisk = release.wanted
      }
    }

    choose(release.wanted)
    copy()
    const node = await place.start('shop', ['--config', config, '--partitions', '2'], {
      checkout: process.env['CHECKOUT'],
    })
    release.running = release.onDisk
    let client = createControlClient({ socketPath: node.ready.control })
    t.teardown(() => client.close())
    const ask = (name: string, question: string) =>
      client.query(name, question, {}, { after: 'now', timeoutMs })

    async function restart(signal: NodeJS.Signals, whileDown = (): void => {}): Promise<void> {
      steps.push(signal)
      await client.close()
      await node.kill(signal)
      whileDown()
      await node.restart()
      release.running = release.onDisk
      client = createControlClient({ socketPath: node.ready.control })
    }
    async function write(): Promise<void> {
      const order = { id: `o-${orders.length}`, amount: dice.integer(100, 999), release: release.running }
      steps.push(`write ${order.id}`)
      await client.execute(
        'order',
        order.id,
        { type: 'Order', data: { amount: order.amount } },
        { timeoutMs },
      )
      orders.push(order)
    }
    async function finishCopy(): Promise<void> {
      copy()
      steps.push('wait for the queries')
      for (const name of queryNames)
        await eventually(
          async () => isDeepStrictEqual(await ask(name, 'code'), codeOf(release.wanted, name)),
          `${name} runs the new files after ${steps.join(', ')}`,
        )
    }

    const deploy = (): void => choose(Math.min(release.wanted + dice.integer(1, 2), releases.length - 1))
    const actions = [
      write,
      write,
      deploy,
      deploy,
      () => choose(Math.max(release.wanted - dice.integer(1, 2), 0)),
      () => copy(dice.integer(1, 3)),
      finishCopy,
      finishCopy,
      () => restart('SIGTERM'),
      () => restart('SIGKILL'),
      () => restart('SIGTERM', copy),
    ]
    await write()
    for (let step = 0; step < stepsPerSequence; step += 1) await dice.pick(actions)()

    const oldest = Math.max(...orders.map(order => oldestReaderOf[order.release]))
    choose(dice.integer(oldest, releases.length - 1))
    if (dice.chance(0.75)) await finishCopy()
    await restart(dice.pick(['SIGTERM', 'SIGKILL']), copy)
    await write()
    await finishCopy()
    put('queries/fresh.ts', queryOf(release.wanted, 'everything', 'fresh'))
    await eventually(async () => Array.isArray(await ask('fresh', 'rows')), 'a fresh build answers')

    t.comment(steps.join(', '))
    const fresh = await ask('fresh', 'rows')
    t.strictSame(fresh, rowsOf(release.wanted, orders), 'the fresh build has every order')
    for (const name of ['everything', 'filtered']) t.strictSame(await ask(name, 'rows'), fresh, name)
    const { changedUpcasters } = (await client.queries.list()).find(({ name }) => name === 'names')
    t.ok(
      isDeepStrictEqual(await ask('names', 'rows'), fresh) || changedUpcasters?.includes('order'),
      'a query that imports no aggregate is right, or has a note',
    )
  })
