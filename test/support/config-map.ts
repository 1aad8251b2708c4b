// Writes and updates the volume of a ConfigMap or a Secret, with the layout and the steps of the kubelet.
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { basename, dirname, join } from 'node:path'

export function writeVolume(folder: string, files: Record<string, string | Buffer>, mode = 0o644): void {
  mkdirSync(folder, { recursive: true })
  const previous = readdirSync(folder).find(name => name.startsWith('..2027'))
  const before = previous === undefined ? [] : readdirSync(join(folder, previous))
  const version = mkdtempSync(join(folder, '..2027_01_02_10_00_00.'))
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(version, name)), { recursive: true })
    writeFileSync(join(version, name), content, { mode })
  }
  symlinkSync(basename(version), join(folder, '..data_tmp'))
  renameSync(join(folder, '..data_tmp'), join(folder, '..data'))
  const now = readdirSync(version)
  for (const name of now) if (!before.includes(name)) symlinkSync(join('..data', name), join(folder, name))
  for (const name of before) if (!now.includes(name)) rmSync(join(folder, name))
  if (previous !== undefined) rmSync(join(folder, previous), { recursive: true })
}

/** Reads a folder as `kubectl create configmap --from-file` does. */
export const filesIn = (folder: string): Record<string, string> =>
  Object.fromEntries(
    readdirSync(folder, { withFileTypes: true })
      .filter(entry => entry.isFile())
      .map(({ name }) => [name, readFileSync(join(folder, name), 'utf8')]),
  )
