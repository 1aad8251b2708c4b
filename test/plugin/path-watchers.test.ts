import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { basename, join } from 'node:path'
import t from 'tap'
import { createPathWatchers } from '../../src/plugin/path-watchers.ts'
import { onPlatform } from '../support/on-platform.ts'

for (const [platform, expected] of [
  ['win32', 'Alexandra'],
  ['linux', 'ALEXAN~1'],
] as const)
  t.test(`on ${platform}, the folder ALEXAN~1 is watched as ${expected}`, async t => {
    const folder = t.testdir({ 'ALEXAN~1': {}, Alexandra: {} })
    const [{ watch }, { native }] = [fs, fs.realpathSync]
    t.teardown(() => {
      Object.assign(fs, { watch })
      Object.assign(fs.realpathSync, { native })
      syncBuiltinESMExports()
    })
    const watched: string[] = []
    fs.watch = (path, listener) => {
      watched.push(basename(path))
      return watch(path, listener)
    }
    fs.realpathSync.native = path => path.replace('ALEXAN~1', 'Alexandra')
    syncBuiltinESMExports()
    onPlatform(t, platform)
    const watchers = createPathWatchers({ onEvent() {}, onTrouble: error => t.error(error) })
    await watchers.follow({ folders: [join(folder, 'ALEXAN~1')], files: [] })
    watchers.close()
    t.same(
      watched.filter(name => /^alexan/i.test(name)),
      [expected],
    )
  })
