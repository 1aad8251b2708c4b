// Runs in its own process: it replaces `process.execPath` and `setTimeout`.
import t from 'tap'
import { silentLog } from '../../../../src/core/log.ts'
import { startLockKeeper } from '../../../../src/store/sqlite/locks/lock-keeper.ts'

t.test('a helper that cannot start is retried with exponential backoff, up to a minute', async t => {
  const { execPath } = process
  const { setTimeout } = globalThis
  const delays = []
  const { promise, resolve } = Promise.withResolvers()
  process.execPath = `${execPath}-missing`
  globalThis.setTimeout = (action, ms) => setTimeout(action, delays.push(ms) < 12 ? 0 : ms)
  const keeper = startLockKeeper({
    directory: '/',
    log: silentLog,
    onAlone: () => delays.length === 12 && resolve(),
  })
  // The keeper does not keep the process alive.
  const alive = setInterval(() => {}, 1000)
  await promise
  clearInterval(alive)
  Object.assign(globalThis, { setTimeout })
  process.execPath = execPath
  await keeper.close()
  t.same(delays, [100, 200, 400, 800, 1600, 3200, 6400, 12_800, 25_600, 51_200, 60_000, 60_000])
})
