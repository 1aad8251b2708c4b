// `restore` says what it leaves out, brings back what was deleted by mistake, and prints a start command that keeps the backups going.
import { execFileSync } from 'node:child_process'
import { mkdirSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { createFolder, runCli } from '../../support/memory-io.ts'
import { onVirtualTime } from '../../support/virtual-cluster.ts'
import { add, aggregates, archive, archived, give, note, startRestored } from './restore-scenes.ts'

const seats = ['row-1/a', 'row-2/b', 'row-3/c']

t.test('aggregates that were deleted after --at', async t => {
  const folder = await createFolder(t)
  let [url, at, between] = ['', '', '']
  await onVirtualTime(t, async world => {
    const node = await world.start('a', { aggregates, archive, partitions: 4 })
    for (const id of ['ann', 'bob', 'cem']) await give(node, id, `${id}@example.org`)
    for (const id of seats) await add(node, id, 'x', 'seat')
    at = (await archived(world)).at
    await give(node, 'late', 'late@example.org')
    between = (await archived(world)).object
    for (const id of ['ann', 'bob', 'late']) await node.deleteAggregate('member', id)
    for (const id of seats) await node.deleteAggregate('seat', id)
    await give(node, 'eve', 'ann@example.org')
    await archived(world)
    url = world.bucket(archive).saveTo(join(folder, 'archive'))
  })
  const restore = (name: string, ...more: string[]) =>
    runCli(folder, ['restore', url, '--data-dir', name, '--at', at, ...more])
  const leftOutBy = (out: string): string[] =>
    (JSON.parse(out) as { leftOut: { id: string }[] }).leftOut.map(({ id }) => id).sort()

  await t.test('are named, and stay deleted, also in a group', async t => {
    const { out } = await restore('plain')
    t.match(out, /Not brought back: 5 that were deleted/)
    for (const name of ['member/ann', 'member/bob', 'seat/row-1/a']) t.match(out, `\n  ${name}\n`)
    t.notMatch(out, 'member/late', 'an aggregate that did not exist yet is not left out')
    const node = await startRestored(t, folder, 'plain')
    for (const id of seats)
      t.match(await node.loadEvents('seat', id), { length: 1, 0: { type: 'glyn.Removed' } })
  })

  await t.test('come back with --undelete, and hold their unique values', async t => {
    const { out } = await restore('back', '--undelete', 'member/ann', '--undelete', 'seat/row-1/a', '--json')
    t.strictSame(leftOutBy(out), ['bob', 'row-2/b', 'row-3/c'])
    const node = await startRestored(t, folder, 'back')
    t.match(await node.loadAggregate('member', 'ann'), { state: { email: 'ann@example.org' } })
    t.match(await add(node, 'row-1/a', 'x', 'seat'), { type: 'accepted', sequence: 2 })
    t.match(await give(node, 'eve', 'ann@example.org'), { type: 'rejected', code: 'claimed' })
    t.match(await give(node, 'eve', 'bob@example.org'), { type: 'accepted' })
  })

  await t.test('--undelete refuses what it cannot bring back', async t => {
    const refusals = {
      'member/cem': /member\/cem: the archive has no deletion of this aggregate/,
      'member/*': /no deletion of this aggregate/,
      'member/late': /no events yet at the restore point/,
      all: /allowed: one aggregate as <type>\/<id>/,
    }
    for (const [name, err] of Object.entries(refusals))
      t.match(await restore('refused', '--undelete', name), { code: 2, err })
    t.strictSame(
      readdirSync(join(folder, 'refused')).filter(name => !/^(lock|\.gitignore)/.test(name)),
      ['restoring.json'],
    )
    t.match(await runCli(folder, ['restore', url, '--data-dir', 'refused', '--undelete', 'member/ann']), {
      code: 2,
      err: /needs an archive, and --at/,
    })
    t.match(await runCli(folder, ['restore', './misspelt', '--data-dir', 'refused', '--at', '2026-01-01']), {
      code: 2,
      err: /--at needs an archive, but .\/misspelt does not exist/,
    })
  })

  await t.test('stay deleted behind a missing file, with a warning', async t => {
    rmSync(join(folder, 'archive', between))
    const { out } = await restore('gap', '--json')
    t.strictSame(leftOutBy(out), ['ann', 'bob', ...seats])
    t.match(JSON.parse(out).warnings, [/deleted after the restore point may be back.*is missing/])
  })
})

t.test('a restore point that is much older than --at', async t => {
  const folder = await createFolder(t)
  const times = { idle: '', outage: '' }
  const urls = { stopped: '', resumed: '' }
  await onVirtualTime(t, async world => {
    const now = (): string => new Date(world.clock.wallTime()).toISOString()
    const bucket = world.bucket(archive)
    const node = await world.start('a', { aggregates, archive })
    await add(node, 'first')
    await world.advance(180_000)
    times.idle = now()
    bucket.fault = () => Promise.reject(new Error('the bucket is down'))
    await world.advance(1000)
    for (let count = 0; count < 20; count += 1) await add(node, 'during')
    await world.advance(60_000)
    times.outage = now()
    urls.stopped = bucket.saveTo(join(folder, 'stopped'))
    await world.advance(1000)
    await add(node, 'after')
    bucket.fault = undefined
    await world.advance(60_000)
    urls.resumed = bucket.saveTo(join(folder, 'resumed'))
  })
  const restore = async (url: string, at: string, ...more: string[]) =>
    (await runCli(await createFolder(t), ['restore', url, '--data-dir', 'new', '--at', at, ...more])).out
  t.match(
    await restore(urls.stopped, times.outage),
    /\nWARNING: The restore point of \S+ is \d min older than --at\. Either the cluster was idle or archiving had stopped/,
  )
  t.match(JSON.parse(await restore(urls.resumed, times.outage, '--json')), {
    events: 1,
    requested: { at: times.outage, missingEvents: 20, nextRestorePoint: String },
    warnings: [/are not restored: 20\. The next restore point, --at /],
  })
  const idle = await restore(urls.resumed, times.idle)
  t.match(idle, /min before --at; events stored in between: 0\)/)
  t.notMatch(idle, 'WARNING')
})

t.test('a location that a restored cluster shares with the original', async t => {
  const folder = await createFolder(t)
  let [url, original, copy] = ['', '', '']
  await onVirtualTime(t, async world => {
    await add(await world.start('a', { aggregates, archive }), 'one')
    await archived(world)
    world.kill('a')
    const summary = await world.restore('staging', { archive })
    ;[original, copy] = [summary.cluster.clusterId, summary.clusterId]
    await add(await world.start('staging', { aggregates, archive }), 'two')
    await archived(world)
    url = world.bucket(archive).saveTo(join(folder, "ann's & archive"))
  })
  const { code, err } = await runCli(folder, ['restore', url, '--data-dir', 'new'])
  t.equal(code, 2)
  const facts = String.raw`, topic test, scope default\s+restore points +2026\S+ to 2026\S+\s+size +\d+ entries, [\d,]+ bytes\s+origin +`
  t.match(err, new RegExp(`${original}${facts}no restore is recorded`))
  t.match(err, new RegExp(`${copy}${facts}restored at 2026\\S+ from cluster ${original} as of 2026`))

  mkdirSync(join(folder, 'new volume', 'lost+found'), { recursive: true, mode: 0o700 })
  const restored = await runCli(folder, ['restore', url, '--data-dir', 'new volume', '--cluster', original])
  t.equal(restored.code, 0, 'lost+found does not make the volume non-empty')
  const words = execFileSync(
    'sh',
    ['-c', `printf '%s\\n' ${/start it with: (.*)/.exec(restored.out)?.[1]}`],
    { encoding: 'utf8' },
  )
  t.strictSame(words.trim().split('\n'), [
    'glyn-node',
    'start',
    '--topic',
    'test',
    '--data-dir',
    'new volume',
    '--archive',
    url,
  ])
})

t.test('the start command names the key location', async t => {
  const folder = await createFolder(t)
  let [url, keys] = ['', '']
  await onVirtualTime(t, async world => {
    const person = {
      ...note,
      type: 'person',
      subject: (_event: unknown, id: string) => id,
      personal: { Added: { text: () => 'erased' } },
    }
    const node = await world.start('a', { aggregates: [person], archive, keysTo: 's3://keys' })
    await add(node, 'ann', 'x', 'person')
    await archived(world)
    url = world.bucket(archive).saveTo(join(folder, 'archive'))
    keys = world.bucket('s3://keys').saveTo(join(folder, 'keys'))
  })
  const { out } = await runCli(folder, ['restore', url, '--data-dir', 'new', '--keys', keys])
  t.match(
    out,
    `start it with: glyn-node start --topic test --data-dir new --archive ${url} --keys-to ${keys}\n`,
  )
})
