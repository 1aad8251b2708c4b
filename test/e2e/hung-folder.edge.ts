// A call to a network file system whose server is gone never returns. A signal must still end the process, with the usual exit code.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t, { type Test } from 'tap'
import { openObjectStore } from '../../src/features/archive/locations/open-object-store.ts'
import { growingLog, startArchiver } from '../features/archive/some-archive.ts'
import { executable } from '../support/executable.ts'
import { createFolder } from '../support/memory-io.ts'
import { eventually, repository } from './real-node.ts'

t.setTimeout(240_000)

/** Runs the command until one of its calls to the archive hangs, then sends the signal. */
async function interrupt(
  t: Test,
  signal: NodeJS.Signals,
  argsFor: (url: string) => readonly string[],
  fault = './hang-folder.ts',
) {
  const folder = await createFolder(t)
  const archive = join(folder, 'archive')
  mkdirSync(archive)
  const url = pathToFileURL(archive).href
  const log = growingLog()
  log.grow(1, 5)
  await startArchiver(await openObjectStore(url), log).work()
  const preload = new URL(fault, import.meta.url).href
  const args = ['--import', preload, executable, ...argsFor(url), '--data-dir', join(folder, 'data')]
  const child = spawn(process.execPath, args, {
    cwd: repository,
    env: { ...process.env, HUNG_FOLDER: archive },
    stdio: ['ignore', 'ignore', 'pipe'],
    timeout: 90_000,
    killSignal: 'SIGKILL',
  })
  let err = ''
  child.stderr.on('data', chunk => (err += String(chunk)))
  const closed = once(child, 'close')
  await eventually(async () => existsSync(`${archive}.fifo`), 'a call hangs', 60_000)
  child.kill(signal)
  const [code] = await closed
  return { code: code as number | null, err }
}

t.test('SIGTERM stops a node', async t => {
  const args = (url: string) => ['start', '--topic', 'hung', '--partitions', '1', '--archive', url]
  t.match(await interrupt(t, 'SIGTERM', args), { code: 0, err: /A file system call has not returned/ })
})

t.test('Ctrl-C stops restore', async t => {
  t.match(await interrupt(t, 'SIGINT', url => ['restore', url]), { code: 4, err: /stopped by SIGINT/ })
})

t.test('the exit code is kept if the thread that lists a large folder hangs', async t => {
  const result = await interrupt(t, 'SIGINT', url => ['restore', url], './hang-large-folder.ts')
  t.match(result, { code: 4, err: /A file system call has not returned/ })
})
