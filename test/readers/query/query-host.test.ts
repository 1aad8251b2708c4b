// What the host reports about its queries and copies, and how it treats files that it cannot use.
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import t from 'tap'
import { silentLog } from '../../../src/core/log.ts'
import { isComplete } from '../../../src/readers/query/copy-state.ts'
import { FailedAnswers } from '../../../src/readers/query/host/failed-answers.ts'
import { openQueryNotes } from '../../../src/readers/query/host/query-notes.ts'
import { isOnDisk, isSame } from '../../../src/readers/query/host/query-version.ts'
import { openCodeStore } from '../../../src/readers/query/host/stored-code.ts'
import { createManualClock } from '../../mesh/manual-clock.ts'
import { error } from './scripted-runner.ts'
import { SteeredHost, steeredHost } from './steered-host.ts'

t.test('the list of copies is final once every file has loaded or failed', async t => {
  const world = new SteeredHost(t)
  const [load, open] = [world.block(0, 'load'), world.block(0, 'open')]
  await world.start({ factor: 1, copies: 1 })
  const { copies } = world.host
  const opened = t.captureFn(() => {})
  copies.onOpened(opened)
  t.same([copies.isLoading(), copies.list(), world.host.mayBeIncomplete('sum')], [true, [], true])
  await load()
  world.unloadable.add(10)
  await world.change({ factor: 10 }, 'broken')
  await world.change({ factor: 100 }, 'everywhere')
  t.same([copies.isLoading(), opened.calls.length], [false, 0])
  await open()
  t.equal(opened.calls.length, 1)
  t.same(
    world.host.reads().map(({ name }) => name),
    ['everywhere', 'sum'],
  )
  t.same(
    world.host.status().map(({ name }) => name),
    ['broken', 'everywhere', 'sum'],
  )
  await world.remove('broken')
  t.equal(world.logged(/was deleted, so the query stops$/), 1)
})

t.test('a dropped copy loses its pause and its code, and repeated or pointless calls do nothing', async t => {
  const world = await steeredHost(t, { factor: 1, copies: 1 })
  const { copies } = world.host
  await world.host.pause('sum')
  t.ok(isComplete(copies.stateOf('sum')))
  await Promise.all(['sum', 'sum', 'unknown'].map(copies.drop))
  t.same([world.hasFile('code/sum.ts.json'), copies.find('unknown')], [false, undefined])
  await Promise.all(['sum', 'sum', 'unknown'].map(copies.build))
  t.same([await world.sum(), world.started(), copies.stateOf('sum')], [20, [1, 1], 'ready'])
})

t.test('a drop does not delete a copy that an earlier call has started again', async t => {
  const world = await steeredHost(t, { factor: 1, copies: 1 })
  world.throwing.add(1)
  await Promise.all([world.host.copies.build('sum'), world.host.copies.drop('sum')])
  t.equal(await world.sum(), 20)
})

t.test('an unreadable file does not count as deleted', async t => {
  const world = await steeredHost(t)
  await world.host.setFiles([], {
    hashes: new Map(),
    helpersHash: '',
    unreadable: new Set(world.host.parts()),
  })
  t.equal(await world.sum(), 20)
})

t.test('the read model of a query that does not load is incomplete if its file says so', async t => {
  for (const isBuilding of [true, false]) {
    const world = new SteeredHost(t)
    if (isBuilding) world.throwing.add(1)
    await world.start({ factor: 1 })
    world.unloadable.add(1)
    await world.restart()
    t.equal(world.host.mayBeIncomplete('sum'), isBuilding)
  }
})

t.test('stored code is used only if it can answer from a read model that it has built', async t => {
  const world = await steeredHost(t)
  await world.stop()
  world.write({ factor: 10 })
  const plugin = { name: 'sum', file: join(world.directory, 'sum.ts') }
  const folder = join(world.directory, 'queries')
  const path = join(folder, 'code/sum.ts.json')
  const stored = JSON.parse(readFileSync(path, 'utf8'))
  for (const [isUsed, warnings, fields, history = ''] of [
    [true, 0, {}],
    [false, 0, {}, 'another cluster'],
    [false, 0, { canAnswer: false }],
    [false, 0, { formerly: 'missing' }],
    [false, 0, { fingerprint: { ...stored.fingerprint, version: 2 } }],
    [false, 1, { parts: [] }],
    // The query was in another folder, and imported a file that is now in the place of one of its own.
    [false, 1, { parts: [...stored.parts, { path: `../${basename(world.directory)}/sum.ts`, source: '' }] }],
  ]) {
    writeFileSync(path, JSON.stringify({ ...stored, ...fields }))
    const warn = t.captureFn(() => {})
    const found = openCodeStore({ folder, history, log: { warn } }).findOutdated(plugin)
    t.same([found !== null, warn.calls.length], [isUsed, warnings])
  }
  world.write({ factor: 1 })
  writeFileSync(
    path,
    JSON.stringify({ ...stored, parts: [...stored.parts, { path: '_gone.ts', source: '' }] }),
  )
  t.ok(openCodeStore({ folder, history: '', log: silentLog }).findOutdated(plugin), 'a helper was deleted')
})

t.test('notes that are damaged or unreadable are an error, because a pause would be lost', async t => {
  const { directory } = new SteeredHost(t)
  const path = join(directory, 'notes.json')
  for (const text of ['{', '{"retired":{}}', '{"paused":[]}', '{"paused":[],"retired":null}']) {
    writeFileSync(path, text)
    t.throws(() => openQueryNotes(directory), { code: 'EVENT_STORE_ERROR', message: /Correct or remove it/ })
  }
  rmSync(path)
  mkdirSync(path)
  t.throws(() => openQueryNotes(directory), { code: 'EISDIR' })
})

t.test('a renamed query shows its first name, and a scan does not cancel its rebuild', async t => {
  const world = await steeredHost(t)
  t.equal(world.status().formerly, undefined)
  await world.change({ name: 'total', formerly: 'sum', factor: 1 })
  const load = world.block(2, 'load')
  world.block(2, 'open')
  t.equal(world.host.rebuild('total').building.contentHash, null)
  await world.scan()
  await load()
  t.match(world.status('total'), { formerly: 'sum', building: { contentHash: /^[0-9a-f]{64}$/ } })
})

t.test('the host reports loaded and deleted files', async t => {
  const world = new SteeredHost(t)
  const [loaded, changed] = [1, 2].map(() => t.captureFn(() => {}))
  const load = world.block(0, 'load')
  await world.start({ factor: 1 })
  world.host.onLoaded(loaded)
  await load()
  await world.change({ factor: 10 })
  world.host.onChange(changed)
  await world.remove()
  await world.stop()
  t.same([loaded.calls.length > 1, changed.calls.length > 0], [true, true])
})

t.test(
  'a changed helper or linked file is new code, but a helper that was not scanned yet is not',
  async t => {
    const parts = [
      { file: 'own', hash: 'a' },
      { file: 'helper', hash: 'a' },
    ]
    const loaded = linkedHash => ({
      isLoaded: () => true,
      identity: { parts, hashes: { contentHash: 'a', linkedHash }, upcasters: new Map() },
    })
    const matches = hash =>
      isOnDisk(
        { supervisor: loaded('a') },
        { plugin: { contentHash: 'a' }, disk: { hashes: new Map([['helper', hash]]) } },
      )
    t.same(['a', undefined, 'b'].map(matches), [true, true, false])
    t.same(
      ['a', 'b'].map(hash => isSame(loaded('a'), loaded(hash))),
      [true, false],
    )
  },
)

t.test('failed answers are sorted, and judged only by the recent calls of the serving version', async t => {
  const answers = new FailedAnswers({ clock: createManualClock(), log: { ...silentLog } })
  const [old, next] = [1, 2].map(() => ({ label: () => 'query sum', fields: () => ({}) }))
  const states = version => answers.status(version).map(({ question, state }) => `${question} ${state}`)
  for (const question of ['b', 'c', 'a']) answers.record(old, question, error)
  for (let count = 0; count < 100; count += 1)
    for (const question of 'ab') answers.record(old, question, null)
  for (const question of 'bb') answers.record(old, question, error)
  t.same(states(old), ['a occasional', 'b failing', 'c failing'])
  answers.record(next, 'a', error)
  t.same(states(next), ['a failing', 'b recovered', 'c recovered'])
})
