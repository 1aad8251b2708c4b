import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { directoryOf } from './directory-of.ts'

/** Writes these files into a new folder, and returns its path. */
export function writeProject(t, files: Record<string, string>): string {
  const folder = directoryOf(t)
  for (const [name, text] of Object.entries({ 'package.json': '{ "type": "module" }', ...files })) {
    mkdirSync(dirname(join(folder, name)), { recursive: true })
    writeFileSync(join(folder, name), text)
  }
  return folder
}
