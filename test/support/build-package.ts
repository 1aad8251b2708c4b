// Builds the publishable package into a folder of the checkout. A node starts twice as fast from it as from `src`.
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'

const checkout = join(import.meta.dirname, '../..')

/** Pass the folder to tests as `PACKAGE_UNDER_TEST`. */
export function buildPackage(folder: string): void {
  mkdirSync(folder, { recursive: true })
  for (const part of ['bin', 'config', 'proto', 'package.json'])
    cpSync(join(checkout, part), join(folder, part), { recursive: true })
  const build = [join(checkout, 'tools/build.ts'), folder]
  const { status } = spawnSync(process.execPath, build, { stdio: ['ignore', 2, 2] })
  if (status !== 0) throw new Error(`node ${build.join(' ')} ended with ${status}`)
}
