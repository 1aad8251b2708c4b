// Loaded with --import: opening a file in the folder HUNG_FOLDER blocks a thread in the kernel, because a FIFO is opened instead.
import { execFileSync } from 'node:child_process'
import { existsSync, promises } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'

const folder = process.env['HUNG_FOLDER']
const { open } = promises

promises.open = (path, ...rest) => {
  if (!String(path).startsWith(`${folder}/`)) return open(path, ...rest)
  const fifo = `${folder}.fifo`
  if (!existsSync(fifo)) execFileSync('mkfifo', [fifo])
  return open(fifo, 'r')
}
syncBuiltinESMExports()
