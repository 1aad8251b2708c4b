// A shortage of the machine is neither a change of a plugin nor a fault in it, and its effects end with it.
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import t from 'tap'
import { faultOf } from '../../src/core/failures/faults.ts'
import { createFolderReader } from '../../src/plugin/folder-view.ts'
import { findSkippedDefinitions } from '../../src/plugin/skipped-definitions.ts'
import { watchPluginFolder } from '../../src/plugin/watch-folder.ts'
import { loadUpcasters } from '../../src/readers/query/thread/load-upcasters.ts'
import { recordLog } from '../features/users/record-log.ts'
import { createManualClock } from '../mesh/manual-clock.ts'
import { eventually } from '../support/eventually.ts'

const systemError = (code, syscall) => Object.assign(new Error(code), { code, syscall })

/** Makes a function of `fs` fail for one path while `isOn` is set. */
function refuse(t, owner, name, { path, error }) {
  const original = owner[name]
  const refusal = { isOn: true, count: 0 }
  owner[name] = (...args) => {
    if (!refusal.isOn || args[0] !== path) return original(...args)
    refusal.count += 1
    if (owner === fs) throw error
    return Promise.reject(error)
  }
  syncBuiltinESMExports()
  t.teardown(() => {
    owner[name] = original
    syncBuiltinESMExports()
  })
  return refusal
}

async function startWatching(t, directory, onChange) {
  const clock = createManualClock()
  const { log, logged } = recordLog()
  const watch = watchPluginFolder({ directory, clock, log, parts: () => [], onChange })
  t.teardown(watch.close)
  await watch.ready
  const until = claim => eventually(() => clock.advance(1000).then(claim), String(claim))
  return { clock, watch, logged, until }
}

for (const [owner, name, code, todo] of [
  [fs.promises, 'readdir', 'EMFILE', /^raise the limit of open files/],
  [fs, 'watch', 'EMFILE', /^raise the limits of file watchers/],
  [fs, 'watch', 'ENOSPC', /^raise the limits of file watchers/],
])
  t.test(`${code} from ${name} is reported once with its remedy, and only while it lasts`, async t => {
    const path = t.testdir({ 'a.js': '' })
    const refusal = refuse(t, owner, name, { path, error: systemError(code, name) })
    let files = []
    const { clock, watch, logged, until } = await startWatching(t, path, async view => (files = view.files))
    await until(() => refusal.count > 5)
    t.match(watch.problem(), { todo })
    refusal.isOn = false
    await until(() => watch.problem() === null)
    const timers = t.capture(clock, 'after', clock.after)
    await clock.advance(60_000)
    t.notOk(
      timers().some(({ args }) => args[0] === 5000),
      'polling has ended',
    )
    fs.writeFileSync(join(path, 'b.js'), '')
    await until(() => files.length === 2)
    t.match(logged, [/^warn .*What to do: raise/, /^info .*is watched again/])
    t.equal(logged.length, 2)
  })

t.test('a change whose handler has failed is followed by the change that undoes it', async t => {
  const path = t.testdir({ 'a.js': '' })
  let count = 0
  const { watch, until } = await startWatching(t, path, async ({ files }) => {
    count = files.length
    if (count === 2) throw systemError('EMFILE', 'open')
  })
  await until(() => count === 1)
  fs.writeFileSync(join(path, 'b.js'), '')
  await until(() => watch.problem() !== null)
  fs.rmSync(join(path, 'b.js'))
  await until(() => watch.problem() === null)
  t.equal(count, 1)
})

for (const file of ['queries/a.js', 'queries/_helper.js', 'imported.js', 'part.js'])
  t.test(`a scan that has no descriptor for ${file} fails, instead of finding a change`, async t => {
    const root = t.testdir({
      queries: { 'a.js': "import '../imported.js'", '_helper.js': '' },
      'imported.js': '',
      'part.js': '',
    })
    refuse(t, fs.promises, 'readFile', { path: join(root, file), error: systemError('EMFILE', 'open') })
    await t.rejects(createFolderReader(join(root, 'queries'))([join(root, 'part.js')]), { code: 'EMFILE' })
  })

for (const [name, path] of [
  ['readdir', 'queries/old'],
  ['readFile', 'queries/old/a.js'],
])
  t.test(`the search for skipped definitions fails if ${name} has no descriptor`, async t => {
    const root = t.testdir({ queries: { old: { 'a.js': 'export default {}' } } })
    refuse(t, fs.promises, name, { path: join(root, path), error: systemError('EMFILE', name) })
    await t.rejects(findSkippedDefinitions(root), { code: 'EMFILE' })
  })

t.test('a query that has no descriptor for its upcasters fails with that cause', async t => {
  const directory = t.testdir({ 'note.js': 'export default { upcast: {} }' })
  const loader = { partsOf: () => [], import: () => Promise.reject(systemError('EMFILE', 'open')) }
  const request = { directory, files: [], typesInCode: [], canWait: true }
  t.equal(await loadUpcasters(request, {}, loader).catch(faultOf), 'descriptors')
})
