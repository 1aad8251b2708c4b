// `glyn-node start` for runs with an archive: blocks of a few entries, and seconds for what takes hours and months. Its archive is slow while a
// file says so.
import { existsSync, promises, readFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { setTimeout as sleep } from 'node:timers/promises'
import { createStartCommand } from '../../src/cli/commands/start.ts'
import { processIo } from '../../src/cli/io.ts'
import { reportFailure } from '../../src/cli/output/report-failure.ts'
import type { NodeTuning } from '../../src/node/node-tuning.ts'
import { startNode } from '../../src/node/start-node.ts'

const pace: NodeTuning = {
  // What was fetched is displaced, and fetched again.
  blocks: { charactersMin: 1000, fetchedBytesMax: 512 * 1024 },
  archiveEveryMs: 2000,
  checkEveryMs: 300,
  newestEntries: 16,
}
const [archive = '', delayFile = '', ...settings] = process.argv.slice(2)

/** A disk that is slow cannot be had on every machine: so the calls wait here, and all above them is real. */
function slowed<Rest extends unknown[], Result>(
  call: (path: string, ...rest: Rest) => Promise<Result>,
): (path: string, ...rest: Rest) => Promise<Result> {
  return async (path, ...rest) => {
    if (String(path).startsWith(archive) && existsSync(delayFile))
      await sleep(Math.random() * Number(readFileSync(delayFile, 'utf8')))
    return await call(path, ...rest)
  }
}
Object.assign(promises, {
  open: slowed(promises.open),
  readdir: slowed(promises.readdir),
  link: slowed(promises.link),
})
syncBuiltinESMExports()

const io = processIo()
let exitCode = 0
const setExitCode = (code: number): void => {
  exitCode = code
}
try {
  const command = createStartCommand({ io, setExitCode }, options => startNode(options, pace))
  await command.parseAsync(settings, { from: 'user' })
} catch (error) {
  exitCode = await reportFailure(io, error, { isJson: false, command: 'start' })
}
io.stderr.write('', () => process.exit(exitCode))
