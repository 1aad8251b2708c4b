// Tries the defaults together on an aged shop, from its upgrade to a restore, while a bystander sends commands. With
// `--against`, the other checkout writes the history. The part fails on a wrong result or a failed command.
import assert from 'node:assert/strict'
import { chmodSync, cpSync, globSync, readFileSync, renameSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect } from '../src/client/connect.ts'
import { thisRelease } from '../src/core/level.ts'
import { executable } from '../test/support/executable.ts'
import { edit, patient, type RunningShop, trials } from './aged/defaults.ts'
import { seed } from './aged/seed.ts'
import { runCli, type Shop, settled, shopFile, startShop, writeRelease } from './aged/shop-node.ts'
import { perStep } from './aged/workload.ts'
import { eventually } from './nodes.ts'
import { formatCount, inMs, inSeconds, plain, type Row, row } from './report/figures.ts'
import { runPart } from './run-part.ts'

const bystanderPauseMs = 50

await runPart(async ({ aged, defaultsEvents, folder, historyFolder, otherPackage }, cleanUp) => {
  const steps = Math.ceil(defaultsEvents / perStep.events)
  const events = steps * perStep.events
  const seeded: Shop = {
    folder: join(historyFolder ?? folder, `aged-${events}`),
    steps,
    executable: otherPackage === null ? executable : join(otherPackage, 'bin/glyn-node.js'),
    commands: aged.commands,
    cleanUp,
  }
  await seed(seeded)
  const dataDirectory = join(folder, 'data')
  cpSync(join(seeded.folder, 'data'), dataDirectory, { recursive: true })
  chmodSync(dataDirectory, 0o700)

  let shop = { ...seeded, folder }
  // Events of 0.12.0 have no stand-ins, so their erasure needs `forgotten`.
  const customer = 'aggregates/customer.ts'
  const files = {
    [customer]: edit(shopFile(customer), '  claims:', "  forgotten: () => ({ email: '', city: '' }),\n$&"),
  }
  const start = () => startShop(shop, { config: writeRelease(shop, 'config', files) })
  let node = await start()
  await settled(node, shop)
  const client = await connect(dataDirectory)
  cleanUp(() => client.close())

  async function deploy(changed: Readonly<Record<string, string>>): Promise<void> {
    await node.signal('SIGTERM')
    Object.assign(files, changed)
    node = await start()
  }

  const rows: Row[] = []
  let notes = 0
  async function step(name: string, work: () => Promise<unknown>): Promise<void> {
    process.stderr.write(`${name} …\n`)
    const { seconds, waitsMs } = await besideBystander(client, work)
    notes += waitsMs.length
    await assertNotes(client, notes)
    rows.push(
      row('aged-defaults', `${name}, ${formatCount(events)} events`, {
        time: inSeconds(seconds),
        "bystander's commands": plain(waitsMs.length),
        longest: inMs(Math.max(...waitsMs)),
      }),
    )
  }

  await step('upgrade', async () => {
    shop = { ...shop, executable }
    await deploy({})
    await settled(node, shop)
    assert.deepEqual((await client.status()).problems, [])
  })
  await step('rise of the level', async () => {
    shop = { ...shop, executable: copyWithoutRollbackHour(join(folder, 'package')) }
    await deploy({})
    await eventually(`level ${thisRelease.needed}`, async () => {
      const { level } = (await client.status()).cluster
      return level === thisRelease.needed ? null : `level ${level}`
    })
  })

  const running: RunningShop = {
    client,
    dataDirectory,
    steps,
    deploy,
    failures: () => node.get('/v1/failures'),
    runCli: (...args) => runCli(shop, ...args, '--data-dir', 'data'),
  }
  const checks: (() => Promise<void>)[] = []
  for (const [name, trial] of Object.entries(trials))
    await step(name, async () => {
      const check = await trial(running)
      await check()
      checks.push(check)
    })

  // The bystander's commands during the backup may be missing from it.
  const notesBefore = notes
  await step('backup', () => running.runCli('backup', 'shop.backup'))
  await node.signal('SIGTERM')
  renameSync(dataDirectory, join(folder, 'lost'))
  const startedMs = performance.now()
  await running.runCli('restore', 'shop.backup')
  node = await start()
  const { sequence } = await client.loadAggregate('order', 'bystander', patient)
  assert(notesBefore <= sequence && sequence <= notes, `${sequence} of ${notes} notes were restored`)
  notes = sequence
  const time = inSeconds((performance.now() - startedMs) / 1000)
  rows.push(row('aged-defaults', `restore, ${formatCount(events)} events`, { time }))

  await step('all checks after the restore', async () => {
    assert.deepEqual(await node.client.call('/v1/cluster/resume', {}), { wasPaused: true })
    await settled(node, shop)
    for (const check of checks) await check()
  })
  return rows
})

/** The bystander's client retries through a restart, so only a lasting failure rejects. */
async function besideBystander(client: Client, work: () => Promise<unknown>) {
  const waitsMs: number[] = []
  let isDone = false
  async function sendNotes(): Promise<void> {
    while (!isDone) {
      const sentMs = performance.now()
      const outcome = await client.execute('order', 'bystander', { type: 'Note', data: {} }, patient)
      assert.equal(outcome.type, 'accepted')
      waitsMs.push(performance.now() - sentMs)
      await sleep(bystanderPauseMs)
    }
  }
  const startedMs = performance.now()
  const working = work()
    .then(() => (performance.now() - startedMs) / 1000)
    .finally(() => {
      isDone = true
    })
  const [seconds] = await Promise.all([working, sendNotes()])
  return { seconds, waitsMs }
}

/** No retry may have stored a command twice, and no restart may have lost one. */
async function assertNotes(client: Client, notes: number): Promise<void> {
  assert.partialDeepStrictEqual(await client.loadAggregate('order', 'bystander', patient), {
    state: { notes },
  })
}

/** Returns the executable of a copy of the built package that raises the level at once, instead of after an hour. */
function copyWithoutRollbackHour(copy: string): string {
  cpSync(join(executable, '../..'), copy, { recursive: true })
  symlinkSync(join(import.meta.dirname, '../node_modules'), join(copy, 'node_modules'))
  const hour = 'wayBackMs: 36e5'
  const files = globSync(join(copy, 'dist/**/*.js')).filter(file => readFileSync(file, 'utf8').includes(hour))
  assert(files.length > 0, `the built package no longer contains ${hour}`)
  for (const file of files) writeFileSync(file, edit(readFileSync(file, 'utf8'), hour, 'wayBackMs: 0'))
  return join(copy, 'bin/glyn-node.js')
}
